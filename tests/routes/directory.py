"""Stands in front of pebble for what it lacks: a limit on orders (RFC 8555, 6.6) and renewal information (RFC 9773).

The file `limited` has the seconds of a Retry-After. The file `revoked` moves the next renewal window into the past.
While the file `held` exists, orders hang after their first step. With the argument `plain`, there is no renewal information.
While the file `busy` exists, the state of an order cannot be read.
"""

import base64
import http.client
import json
import ssl
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path


class Handler(BaseHTTPRequestHandler):
    def answer(self, status, headers, body):
        body = body if isinstance(body, bytes) else json.dumps(body).encode()
        self.send_response(status)
        for name, value in {**headers, "Content-Length": len(body)}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        request = self.rfile.read(int(self.headers["content-length"] or 0))
        if self.path.startswith("/renewal/"):
            year = 2000 if Path("revoked").exists() else 2999
            Path("revoked").unlink(missing_ok=True)
            window = {"start": f"{year}-01-01T00:00:00Z", "end": f"{year}-01-02T00:00:00Z"}
            return self.answer(200, {"Retry-After": "21600"}, {"suggestedWindow": window})
        if self.path == "/order-plz" and Path("limited").exists():
            print("limited", int(time.time()), flush=True)
            problem = {"type": "urn:ietf:params:acme:error:rateLimited", "detail": "too many new orders"}
            return self.answer(429, {"Retry-After": Path("limited").read_text().strip()}, problem)
        if self.path.startswith(("/chalZ/", "/finalize-order/")) and Path("held").exists():
            return self.rfile.read()
        if self.path.startswith("/my-order/") and Path("busy").exists():
            return self.answer(503, {}, {"detail": "busy"})
        address = self.connection.getsockname()[0]
        pebble = http.client.HTTPSConnection(address, 14000, context=ssl.create_default_context(cafile="pebble.pem"))
        pebble.request(self.command, self.path, request, dict(self.headers))
        response = pebble.getresponse()
        body = response.read()
        if self.path == "/dir" and "plain" not in sys.argv:
            body = {**json.loads(body), "renewalInfo": f"https://{self.headers['host']}/renewal"}
        elif self.path == "/order-plz" and response.status == 201:
            order = json.loads(base64.urlsafe_b64decode(json.loads(request)["payload"] + "=="))
            print("ordered", int(time.time()), order["identifiers"][0]["value"], *order, flush=True)
            body = {**order, **json.loads(body)}
        self.answer(response.status, {k: v for k, v in response.headers.items() if k != "Transfer-Encoding"}, body)

    do_HEAD = do_POST = do_GET

    def log_message(self, *_):
        pass


server, context = ThreadingHTTPServer(("", 443), Handler), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("pebble.pem", "pebble.key")
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
