"""Serves the packages that scripts/install.sh has fetched: a channel at /conda, an index at /pypi, and else npm's registry.

Usage: mirror.py PORT CHANNEL WHEELS [NPM_CACHE]
The download of a file NAME waits while the working folder has a file NAME.held.
"""

import base64
import json
import re
import sys
import time
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import unquote, urlsplit

port, channel, wheels, *npm_caches = sys.argv[1:]
files = {f"/conda/{file.relative_to(channel)}": file for file in Path(channel).glob("*/*")}
files |= {f"/wheels/{file.name}": file for file in Path(wheels).glob("*.whl")}
for cache in npm_caches:
    for index in Path(cache).glob("_cacache/index-v5/*/*/*"):
        for line in index.read_text().strip().splitlines():
            entry = json.loads(line.split("\t", 1)[1])
            if entry.get("integrity") and "url" in entry.get("metadata", {}):
                algorithm, encoded = entry["integrity"].split("-", 1)
                digest = base64.b64decode(encoded).hex()
                content = Path(cache, "_cacache/content-v2", algorithm, digest[:2], digest[2:4], digest[4:])
                files[unquote(urlsplit(entry["metadata"]["url"]).path)] = content


class Mirror(SimpleHTTPRequestHandler):
    def translate_path(self, path):
        return str(files.get(unquote(path), "/nonexistent"))

    def do_GET(self):
        while Path(f"{Path(self.path).name}.held").exists():
            time.sleep(0.1)
        project = re.fullmatch("/pypi/(.*)/", self.path)
        if not project:
            return super().do_GET()
        start = f"/wheels/{project[1].replace('-', '_')}-"
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write("".join(f'<a href="{path}">{file.name}</a>' for path, file in files.items() if path.lower().startswith(start)).encode())


ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer(("", int(port)), Mirror).serve_forever()
