"""Stands in for DigitalOcean's API, with the zone example.com. Source: its API reference, "Domain Records".

A list is filtered by the complete name, and a record has its name relative to the zone. The file `records` lists what it has.
"""

import itertools
import json
import ssl
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

RECORDS_PATH = "/v2/domains/example.com/records"
records = {}
ids = itertools.count(1)


def complete_name(record):
    return f"{record['name']}.example.com".removeprefix("@.")


class Handler(BaseHTTPRequestHandler):
    def respond(self, status, content=None):
        body = json.dumps(content).encode() if content else b""
        self.send_response(status)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def route(self):
        url = urlsplit(self.path)
        query = dict(parse_qsl(url.query))
        body = self.rfile.read(int(self.headers["content-length"] or 0))
        if self.headers["authorization"] != "Bearer right-token":
            return self.respond(401, {"id": "unauthorized", "message": "Unable to authenticate you."})
        if not url.path.startswith(RECORDS_PATH):
            return self.respond(404, {"id": "not_found", "message": "The resource you requested could not be found."})
        if self.command == "GET":
            wanted = (query["name"], query["type"])
            return self.respond(200, {"domain_records": [it for it in records.values() if (complete_name(it), it["type"]) == wanted]})
        if self.command == "POST":
            record = {**json.loads(body), "id": next(ids)}
            records[record["id"]] = record
            self.respond(201, {"domain_record": record})
        else:
            del records[int(url.path.rsplit("/", 1)[1])]
            self.respond(204)
        lines = sorted(f"{it['name']} {it['ttl']} {it['type']} {it['data']}\n" for it in records.values())
        return Path("records").write_text("".join(lines))

    do_GET = do_POST = do_DELETE = route


context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("api.pem", "api.key")
server = HTTPServer(("", 443), Handler)
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
