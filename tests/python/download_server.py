"""A server of one file. Depending on the path it redirects, asks for a password or breaks off; it also acts as a proxy.

usage: download_server.py PORT [CERTIFICATE KEY CLIENT_CA]
"""

import ssl
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

BODY = b"library\n"
LOGIN = "Basic bWU6cGE1NXcwcmQ="


class Handler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        path, _, location = self.path.partition("?")
        status = 302 if location else 200
        if path.startswith("http://") and self.headers["proxy-authorization"] != LOGIN:
            status = 407
        if path == "/private" and self.headers["authorization"] != LOGIN:
            status = 401
        self.send_response(status)
        self.send_header("location", location)
        self.send_header("content-length", str(len(BODY) + (path == "/short")))
        self.end_headers()
        self.wfile.write(BODY if status == 200 else b"nothing\n")


server = HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler)
if sys.argv[2:]:
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=sys.argv[4])
    context.load_cert_chain(sys.argv[2], sys.argv[3])
    context.verify_mode = ssl.CERT_OPTIONAL
    server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
