"""Serves the repositories in ./server by `git http-backend`, and the status APIs of four forges.

The token is in ./token. The last status of each commit is written to ./statuses/COMMIT.
While the file ./limit exists, statuses are refused with 429. The repository has been renamed, so each API first redirects.
"""

import base64
import json
import os
import re
import subprocess
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

TOKEN = Path("token").read_text().strip()
GITHUB_STATES = {"pending", "success", "failure", "error"}
# For each route: the field that names a status, the states, and the longest description.
APIS = {
    "/api/v3/repositories/7": ("context", GITHUB_STATES, 140),
    "/api/v1/repos/team/store": ("context", GITHUB_STATES | {"warning"}, 65535),
    "/api/v4/projects/7": ("name", {"pending", "running", "success", "failed", "canceled"}, 255),
}
# For each old route: the answer to a POST, and the new route.
MOVED = {
    "/api/v3/repos/team/shop": (307, "/api/v3/repositories/7"),
    "/api/v1/repos/team/shop": (301, "/api/v1/repos/team/store"),
    "/api/v4/projects/team%2Fshop": (405, "/api/v4/projects/7"),
}


class Forge(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        if self.path in MOVED:
            self.answer(301, f"Location: {MOVED[self.path][1]}")
        else:
            self.git(b"")

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if match := re.fullmatch(r"(.*)/statuses/([0-9a-f]{40})", self.path):
            self.status(match[1], Path("statuses", match[2]), json.loads(body))
        else:
            self.git(body)

    def status(self, route: str, file: Path, status: dict[str, str]) -> None:
        if route in MOVED:
            code, new = MOVED[route]
            self.answer(code, "Allow: GET" if code == 405 else f"Location: {new}/statuses/{file.name}")
            return
        name, states, longest = APIS[route]
        state, description = status["state"], status["description"]
        if self.headers["Authorization"] != f"Bearer {TOKEN}":
            self.answer(401)
        elif Path("limit").exists():
            self.answer(429, "Retry-After: 1")
        elif state not in states or len(description) > longest or status[name] != "regrow/prod/shop":
            self.answer(400)
        elif name == "name" and state in ("pending", "running") and file.exists() and state in file.read_text():
            self.answer(400, body=b'{"message": "Cannot transition status via :run from :running"}')
        else:
            file.write_text(f"{state} {description}\n")
            self.answer(201)

    def git(self, body: bytes) -> None:
        login = base64.b64decode(self.headers.get("Authorization", "").removeprefix("Basic ")).decode()
        if login.partition(":")[2] != TOKEN:
            self.answer(401, 'WWW-Authenticate: Basic realm="git"')
            return
        path, _, query = self.path.partition("?")
        variables = {
            "GIT_PROJECT_ROOT": str(Path("server").resolve()),
            "GIT_HTTP_EXPORT_ALL": "1",
            "GIT_PROTOCOL": self.headers.get("Git-Protocol", ""),
            "HTTP_CONTENT_ENCODING": self.headers.get("Content-Encoding", ""),
            "CONTENT_TYPE": self.headers.get("Content-Type", ""),
            "REQUEST_METHOD": self.command,
            "PATH_INFO": path,
            "QUERY_STRING": query,
        }
        output = subprocess.check_output(["git", "http-backend"], input=body, env=os.environ | variables)
        head, _, content = output.partition(b"\r\n\r\n")
        self.answer(200, *head.decode().splitlines(), body=content)

    def answer(self, code: int, *headers: str, body: bytes = b"") -> None:
        self.send_response(code)
        for header in (*headers, f"Content-Length: {len(body)}"):
            self.send_header(*header.split(": ", 1))
        self.end_headers()
        self.wfile.write(body)


Path("statuses").mkdir(exist_ok=True)
ThreadingHTTPServer(("", 3000), Forge).serve_forever()
