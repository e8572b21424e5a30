"""A WSGI app with one worker. It responds to an upload with its length and digest, and to `/large` with 50 MB."""

import hashlib
import os
from wsgiref.simple_server import make_server


def app(request, start):
    body = request["wsgi.input"].read(int(request.get("CONTENT_LENGTH") or 0))
    start("200 OK", [])
    if request["PATH_INFO"] == "/large":
        return [b"x" * 50_000_000]
    headers = [f"{name}={value}" for name, value in request.items() if name.startswith("HTTP_")]
    return [" ".join([hashlib.sha256(body).hexdigest(), *sorted(headers)]).encode()]


make_server(os.environ["ADDRESS"], int(os.environ["PORT"]), app).serve_forever()
