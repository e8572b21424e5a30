"""Stalls in the middle of a request until a file exists, and prints the response's digest or text.

Usage: slow_client.py DOMAIN FILE upload BODY_FILE [PADDING] | download.
"""

import http.client
import os
import socket
import ssl
import sys
import time
from pathlib import Path

domain, end, kind, *rest = sys.argv[1:]
connection = http.client.HTTPConnection(domain)
context = ssl.create_default_context(cafile="roots.pem")
connection.sock = context.wrap_socket(socket.create_connection(("10.77.0.1", 443)), server_hostname=domain)


def stall():
    print("stalled", flush=True)
    while not os.path.exists(end):
        time.sleep(0.1)


def halves(body):
    yield body[: len(body) // 2]
    stall()
    yield body[len(body) // 2 :]


if kind == "upload":
    body = Path(rest[0]).read_bytes()
    padding = "x" * int(rest[1]) if rest[1:] else ""
    connection.request("POST", "/", halves(body), {"Content-Length": str(len(body)), "Cookie": padding})
    print(connection.getresponse().read(64).decode())
else:
    connection.request("GET", "/large")
    response = connection.getresponse()
    stall()
    print(len(response.read()))
