"""Answers with its first argument on the ports 8000, 9000 and 53/udp. For as many seconds as its second says, it is not ready."""

import socket
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer

TEXT, READY_AT = sys.argv[1].encode(), time.monotonic() + float(sys.argv[2])


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200 if time.monotonic() >= READY_AT else 503)
        self.end_headers()
        self.wfile.write(TEXT)

    def log_message(self, *_):
        pass


udp = socket.socket(type=socket.SOCK_DGRAM)
udp.bind(("", 53))
for port in (9000, 8000):
    threading.Thread(target=HTTPServer(("", port), Handler).serve_forever, daemon=True).start()
while True:
    udp.sendto(TEXT, udp.recvfrom(9)[1])
