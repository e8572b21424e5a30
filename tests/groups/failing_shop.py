"""Notes each request in the file `requests`. Then `/503` answers with that status, and `/dies` closes the connection."""

import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Handler(BaseHTTPRequestHandler):
    def answer(self):
        with open("requests", "a") as requests:
            print(self.command, self.path, file=requests)
        if self.path != "/dies":
            self.send_response(503 if self.path == "/503" else 200)
            self.send_header("content-length", "0")
            self.end_headers()

    do_GET = do_POST = do_DELETE = answer


ThreadingHTTPServer((os.environ["ADDRESS"], int(os.environ["PORT"])), Handler).serve_forever()
