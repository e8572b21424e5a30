"""Stands in for Hetzner's Cloud API, with the zone example.com. Source: its API reference, "Zone RRSet Actions".

A new set of records has the zone's TTL until a call of its own changes that. While the file `ttl-fails` exists, that call fails.
An action runs until its status is read, and locks its set meanwhile.
The file `records` lists the addresses. While the file `alias` exists, www is an alias.
"""

import itertools
import json
import ssl
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

RRSETS_PATH = "/v1/zones/example.com/rrsets"
ZONE_TTL = 3600
values = {}
ttls = {}
# By id, the set of each action that nobody has seen end.
running = {}
ids = itertools.count(1)


def listed(name, kind):
    if (name, kind) == ("www", "CNAME") and Path("alias").exists():
        return {"cdn.example.net."}
    return values.get((name, kind), set())


class Handler(BaseHTTPRequestHandler):
    def respond(self, status, content):
        body = json.dumps(content).encode()
        self.send_response(status)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        if self.path.startswith("/v1/zones/actions/"):
            number = int(self.path.rsplit("/", 1)[1])
            del running[number]
            return self.respond(200, {"action": {"id": number, "status": "success", "error": None}})
        query = dict(parse_qsl(urlsplit(self.path).query))
        records = [{"value": value} for value in listed(query["name"], query["type"])]
        return self.respond(200, {"rrsets": [{"type": query["type"], "records": records}] if records else []})

    def do_POST(self):
        name, kind, _, action = self.path.removeprefix(f"{RRSETS_PATH}/").split("/")
        body = json.loads(self.rfile.read(int(self.headers["content-length"])))
        given = {record["value"] for record in body.get("records", [])}
        if action == "change_ttl":
            if Path("ttl-fails").exists() or (name, kind) in running.values():
                return self.respond(423, {"error": {"code": "locked", "message": "another action is running"}})
            ttls[name, kind] = body["ttl"]
        else:
            known = listed(name, kind)
            values[name, kind] = {"add_records": known | given, "set_records": given, "remove_records": known - given}[action]
        lines = [f"{key[0]} {ttls.get(key, ZONE_TTL)} {value}\n" for key in values for value in values[key]]
        Path("records").write_text("".join(sorted(lines)))
        number = next(ids)
        running[number] = (name, kind)
        return self.respond(201, {"action": {"id": number, "status": "running", "error": None}})


context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("api.pem", "api.key")
server = HTTPServer(("", 443), Handler)
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
