"""Keeps a connection to app.py open: hold.py tcp|websocket HOST:PORT. Prints `served` for each response, and `closed` at the end."""

import socket
import sys
import time
from contextlib import suppress

host, port = sys.argv[2].split(":")
connection = socket.create_connection((host, int(port)))
request = b"GET / HTTP/1.1\r\nhost: shop.test\r\n\r\n"
if sys.argv[1] == "websocket":
    connection.sendall(request[:-2] + b"connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n")
    assert connection.recv(4096).startswith(b"HTTP/1.1 101")
    request = b"\x81\x81\0\0\0\0x"
with suppress(ConnectionError):
    while connection.send(request) and connection.recv(4096):
        print("served", flush=True)
        time.sleep(0.2)
print("closed")
