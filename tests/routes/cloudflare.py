"""Stands in for Cloudflare's API, with the zone example.com. Source: its API reference, "DNS Records" and "Rate limits".

The file `records` lists what it has besides a wildcard for another server. While the file `throttled` exists, every request gets 429.
The file `proxied` turns the proxy on for the present records, as a user does in the dashboard.
"""

import json
import ssl
import uuid
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

RECORDS_PATH = "/client/v4/zones/z1/dns_records"
TTL_MIN = 60
records = {"old": {"id": "old", "name": "*.old.example.com", "type": "A", "content": "192.0.2.1"}}


class Handler(BaseHTTPRequestHandler):
    def respond(self, status, result=None, error=None):
        errors = [{"code": 1000, "message": error}] if error else []
        body = json.dumps({"success": not error, "errors": errors, "result": result}).encode()
        self.send_response(status)
        self.send_header("Content-Length", len(body))
        self.send_header("Retry-After", 1)
        self.end_headers()
        self.wfile.write(body)

    def route(self):
        url = urlsplit(self.path)
        query = dict(parse_qsl(url.query))
        body = self.rfile.read(int(self.headers["content-length"] or 0))
        if Path("throttled").exists():
            return self.respond(429, error="Please wait and consider throttling your request speed")
        if Path("proxied").exists():
            Path("proxied").unlink()
            for record in records.values():
                record["proxied"] = True
        if self.headers["authorization"] != "Bearer right-token":
            return self.respond(403, error=f"Invalid access token {self.headers['authorization']}")
        if url.path == "/client/v4/zones":
            return self.respond(200, [{"id": "z1", "name": "example.com"}] if query["name"] == "example.com" else [])
        if (self.command, url.path) == ("GET", RECORDS_PATH):
            found = [record for record in records.values() if record["name"] == query["name"]]
            found = [record for record in found if query.get("type") in (None, record["type"])]
            return self.respond(200, found)
        if (self.command, url.path) == ("POST", RECORDS_PATH):
            record = {**json.loads(body), "id": uuid.uuid4().hex}
            if record["ttl"] < TTL_MIN:
                return self.respond(400, error="TTL must be between 60 and 86400 seconds")
            records[record["id"]] = record
        else:
            record = records.pop(url.path.rsplit("/", 1)[1])
        lines = sorted(f"{record['name']} {record['type']} {record['content']}{' proxied' * record['proxied']}\n" for record in records.values() if record["id"] != "old")
        Path("records").write_text("".join(lines))
        return self.respond(200, record)

    do_GET = do_POST = do_DELETE = route


context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("api.pem", "api.key")
server = HTTPServer(("", 443), Handler)
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
