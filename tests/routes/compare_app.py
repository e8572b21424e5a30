"""Describes each request, or gives the unusual but valid response that its path names. See compare.py."""

import gzip
import hashlib
import os
import socketserver
import time

MEGABYTE = b"0123456789abcdef" * 65536
PASSED_ON = ("x-test", "cookie", "authorization", "range", "content-type", "if-none-match", "x_under")


def response(status, *headers, body=b""):
    lines = [f"HTTP/1.1 {status}", *headers, f"Content-Length: {len(body)}", "", ""]
    return "\r\n".join(lines).encode("latin-1") + body


def chunk(data):
    return b"%x\r\n%s\r\n" % (len(data), data)


CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n"
RESPONSES = {
    "/204": b"HTTP/1.1 204 No Content\r\n\r\n",
    "/304": b'HTTP/1.1 304 Not Modified\r\nETag: "a"\r\n\r\n',
    "/206": response("206 Partial Content", "Content-Range: bytes 1-2/9", body=b"bc"),
    "/599": response("599 ", body=b"no reason"),
    "/303": response("303 See Other", "Location: /a%20b?c=d#e"),
    "/307": response("307 Temporary Redirect", "Location: http://other.example:81//a"),
    "/hints": b"HTTP/1.1 103 Early Hints\r\nLink: </a.css>; rel=preload\r\n\r\n" + response("200 OK", body=b"after hints"),
    "/many-headers": response("200 OK", *(f"Set-Cookie: c{number}=1" for number in range(300))),
    "/large-header": response("200 OK", "X-Test: " + "x" * 24000),
    "/latin-1": response("200 OK", 'Content-Disposition: attachment; filename="caf\xe9"'),
    "/gzip": response("200 OK", "Content-Encoding: gzip", "Content-Type: text/html", body=gzip.compress(MEGABYTE, mtime=0)),
    "/large": response("200 OK", body=MEGABYTE * 20),
    "/chunks": CHUNKED + b"\r\n" + b"".join(chunk(b"x" * size) for size in (1, 70000, 3)) + b"0\r\n\r\n",
    "/trailers": CHUNKED + b"Trailer: X-Sum\r\n\r\n" + chunk(b"summed") + b"0\r\nX-Sum: 1\r\n\r\n",
}


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        while (line := self.rfile.readline()) and self.serve(*line.decode("latin-1").split(" ")[:2]):
            pass

    def serve(self, method, target):
        """Returns whether the connection stays open."""
        headers = self.read_headers()
        named = dict(headers)
        if target.startswith("/refuse"):
            self.wfile.write(response("413 Content Too Large", "Connection: close", body=b"too large"))
            if target == "/refuse-and-read":
                self.read_body(named)
            return False
        if named.get("expect") == "100-continue":
            self.wfile.write(b"HTTP/1.1 100 Continue\r\n\r\n")
        body = self.read_body(named)
        if target == "/until-close":
            self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + MEGABYTE)
            return False
        if target == "/events":
            # The client gives up before the second event, so it has only what was passed on at once.
            self.wfile.write(CHUNKED + b"Content-Type: text/event-stream\r\n\r\n" + chunk(b"data: first\n\n"))
            time.sleep(30)
            return False
        passed = sorted(f"{name}: {value}" for name, value in headers if name.startswith(PASSED_ON))
        description = "\n".join([f"{method} {target}", *passed, f"{len(body)} {hashlib.sha256(body).hexdigest()}"]).encode("latin-1")
        answer = RESPONSES.get(target) or response("200 OK", "Content-Type: text/plain", body=description)
        self.wfile.write(answer.partition(b"\r\n\r\n")[0] + b"\r\n\r\n" if method == "HEAD" else answer)
        return named.get("connection") != "close"

    def read_headers(self):
        headers = []
        while line := self.rfile.readline().rstrip(b"\r\n"):
            name, _, value = line.decode("latin-1").partition(":")
            headers.append((name.lower(), value.strip(" ")))
        return headers

    def read_body(self, headers):
        if "transfer-encoding" not in headers:
            return self.rfile.read(int(headers.get("content-length", 0)))
        chunks = []
        while size := int(self.rfile.readline(), 16):
            chunks.append(self.rfile.read(size))
            self.rfile.readline()
        self.read_headers()
        return b"".join(chunks)


socketserver.ThreadingTCPServer.daemon_threads = True
socketserver.ThreadingTCPServer(("0.0.0.0", int(os.environ["PORT"])), Handler).serve_forever()
