"""Answers with its name and the request. SIGTERM ends it at once, so only draining saves its requests."""

import base64
import hashlib
import os
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def note(file, text):
    with open(file, "a") as out:
        print(text, file=out)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    wbufsize = -1
    timeout = int(os.environ.get("KEEP_ALIVE_SECONDS", "0")) or None

    def do_GET(self):
        if self.headers["upgrade"] == "websocket":
            return self.echo()
        if self.path.startswith("/slow/"):
            note("slow", self.path)
            time.sleep(int(self.path[6:]))
        if self.path == "/hint":
            self.hint()
        is_stranger = self.path == "/up" and self.headers["host"] != os.environ.get("HOST", self.headers["host"])
        name = f"{os.environ['INSTANCE']} {os.environ.get('VERSION', '')}"
        body = f"{name} {self.path} from port {self.client_address[1]}\n{self.headers}".encode()
        if self.path.startswith("/large/"):
            body = b"x" * int(self.path[7:])
        self.send_response(500 if is_stranger or self.path.startswith("/error") else 200)
        if self.path.startswith("/cookies/"):
            count, size = map(int, self.path.split("/")[2:])
            for number in range(count):
                self.send_header("set-cookie", f"c{number}={'x' * size}")
        self.send_header("content-type", "text/plain")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self):
        if self.path == "/refuse":
            self.connection.sendall(b"HTTP/1.1 413 Content Too Large\r\ncontent-length: 0\r\n\r\n")
            return self.close_connection or self.rfile.read(int(self.headers["content-length"]))
        note("posts", self.rfile.read(int(self.headers["content-length"])).decode())
        if self.path == "/hint-and-hang-up":
            self.hint()
        if self.path.endswith("hang-up"):
            self.close_connection = True
        else:
            self.do_GET()

    do_DELETE = do_POST

    def handle_expect_100(self):
        self.connection.sendall(b"HTTP/1.1 100 Continue\r\n\r\n")
        return True

    def hint(self):
        self.connection.sendall(b"HTTP/1.1 103 Early Hints\r\nlink: </a.css>; rel=preload\r\n\r\n")
        time.sleep(0.1)

    def log_error(self, *_):
        note("idle", "a connection has timed out")

    def echo(self):
        key = self.headers["sec-websocket-key"] + "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
        self.send_response(101)
        self.send_header("connection", "upgrade")
        self.send_header("upgrade", "websocket")
        self.send_header("sec-websocket-accept", base64.b64encode(hashlib.sha1(key.encode()).digest()).decode())
        self.end_headers()
        self.wfile.flush()
        # The client's frames have one byte, and a mask of zeros.
        while frame := self.rfile.read(7):
            self.connection.sendall(b"\x81\x01" + frame[6:])
        self.close_connection = True

    def log_message(self, *_):
        pass


time.sleep(float(os.environ.get("BOOT_SECONDS", "0")))
ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer((os.environ["ADDRESS"], int(os.environ["PORT"])), Handler).serve_forever()
