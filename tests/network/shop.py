"""A web server that asks PostgreSQL and Redis for each request, or with `worker` a loop that does the same and calls that server."""

import socket
import struct
import sys
import time
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

READY_AT = time.monotonic() + 2


def redis():
    with socket.create_connection(("redis", 6379), timeout=40) as connection:
        connection.sendall(b"INCR visits\r\n")
        if not (answer := connection.recv(99)).startswith(b":"):
            raise OSError(f"redis: {answer}")


def postgres():
    login, query = b"\0\3\0\0user\0postgres\0\0", b"select 6 * 7\0"
    with socket.create_connection(("db", 5432), timeout=40) as connection:
        connection.sendall(struct.pack("!I", 4 + len(login)) + login)
        connection.sendall(b"Q" + struct.pack("!I", 4 + len(query)) + query + b"X\0\0\0\4")
        if b"\x0242" not in (answer := connection.makefile("rb").read()):
            raise OSError(f"db: {answer}")


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path != "/up":
            redis()
            postgres()
        self.send_response(200 if time.monotonic() >= READY_AT else 503)
        self.send_header("content-length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


while sys.argv[1:] == ["worker"]:
    try:
        redis()
        postgres()
        urllib.request.urlopen("http://web:8000/", timeout=40).close()
        print("ok", flush=True)
    except OSError as error:
        print("failed", error, flush=True)
    time.sleep(0.2)
ThreadingHTTPServer(("", 8000), Handler).serve_forever()
