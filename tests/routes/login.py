"""A service for `forward_auth`, which also speaks TLS if its arguments are a certificate and a key."""

import os
import ssl
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        cookie = self.headers.get("cookie", "")
        if cookie == "session=crash":
            return
        asked = [self.headers[f"x-forwarded-{name}"] for name in ("method", "proto", "host", "uri", "for")]
        body = f"{self.path} {asked}".encode()
        if cookie == "session=good":
            self.send_response(200)
            self.send_header("Remote-User", "ann")
            self.send_header("X-Internal", "not copied")
        else:
            self.send_response(302)
            self.send_header("Location", "https://login.test/")
            self.send_header("Set-Cookie", "a=1")
            self.send_header("Set-Cookie", "b=2")
        self.end_headers()
        self.wfile.write(body)


server = ThreadingHTTPServer((os.environ["ADDRESS"], int(os.environ["PORT"])), Handler)
if sys.argv[1:]:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*sys.argv[1:])
    server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
