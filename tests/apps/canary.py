"""An app that passes its check, and notes each other request. The file `broken` makes every fifth fail, and says how."""

import itertools
import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

VERSION, NUMBERS = Path("version").read_bytes(), itertools.count(1)
FAULT = Path("broken").read_text().strip() if Path("broken").exists() else ""
HITS = os.open(os.environ["HITS"], os.O_WRONLY | os.O_APPEND | os.O_CREAT)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        is_counted = self.path != "/version"
        if is_counted:
            os.write(HITS, VERSION)
        fault = FAULT if is_counted and next(NUMBERS) % 5 == 0 else ""
        if fault == "hang":
            self.rfile.read()
        if fault in ("hang", "close"):
            return
        self.send_response(500 if fault else 200)
        self.send_header("content-length", str(len(VERSION)))
        self.end_headers()
        self.wfile.write(VERSION)

    def log_message(self, *_):
        pass


ThreadingHTTPServer((os.environ["ADDRESS"], int(os.environ["PORT"])), Handler).serve_forever()
