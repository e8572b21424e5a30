"""A server of one file that redirects, asks for a password, breaks off, and acts as a proxy, depending on the path."""

from http.server import BaseHTTPRequestHandler, HTTPServer

BODY = b"library\n"


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        has_password = self.headers["authorization"] == "Basic bWU6cGE1NXcwcmQ="
        status = {"/moved": 302, "/private": 200 if has_password else 401}.get(self.path, 200)
        self.send_response(status)
        self.send_header("location", "/file")
        self.send_header("content-length", str(len(BODY) + (self.path == "/short")))
        self.end_headers()
        self.wfile.write(BODY if status == 200 else b"nothing\n")


HTTPServer(("127.0.0.1", 8000), Handler).serve_forever()
