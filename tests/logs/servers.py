"""Strict stand-ins for Elasticsearch (port 9200), Loki (3100, TLS) and VictoriaLogs (9428), by their documentation.

Each keeps what it takes in NAME.jsonl, as [key, value]. After a start it is overloaded once, and loses one response.
"""

import base64
import json
import os
import re
import ssl
import threading
from collections import Counter
from datetime import datetime
from http.server import BaseHTTPRequestHandler, HTTPServer
from urllib.parse import parse_qsl, urlsplit

BODY_MAX = 600_000
LOKI_LINE_MAX = VICTORIA_LINE_MAX = 256 << 10
LOKI_BEHIND_NS_MAX = 3600 * 10**9


class Stored(dict):
    def __init__(self, name):
        self.file = open(f"{name}.jsonl", "a+", buffering=1)
        self.file.seek(0)
        super().__init__(map(json.loads, self.file))

    def add(self, key, value):
        """Whether it is new."""
        if key in self:
            return False
        self[key] = value
        self.file.write(json.dumps([key, value]) + "\n")
        return True


class Handler(BaseHTTPRequestHandler):
    authorization = None
    writes = Counter()

    def serve(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        url = urlsplit(self.path)
        if self.headers["authorization"] != self.authorization:
            return self.respond(401, f"not accepted: {self.headers['authorization']}")
        if not url.path.endswith(self.write_path):
            return self.respond(*self.other(url.path, body))
        if len(body) > BODY_MAX:
            return self.respond(413, "too large")
        assert (self.command, self.headers["content-type"]) == ("POST", self.content_type)
        self.writes[self.write_path] += 1
        response = self.write(body.decode(), dict(parse_qsl(url.query)), is_overloaded=self.writes[self.write_path] == 1)
        if self.writes[self.write_path] != 2:
            self.respond(*response)

    do_GET = do_PUT = do_POST = serve

    def respond(self, status, body=""):
        body = (body if isinstance(body, str) else json.dumps(body)).encode()
        self.send_response(status)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def other(self, path, body):
        return 400, f"unsupported path requested: {path}"


class Elasticsearch(Handler):
    """One index, in which a field that was a number at first takes only numbers."""

    authorization = "Basic " + base64.b64encode(b"ops:correct-horse").decode()
    write_path, content_type, stored = "/_bulk", "application/x-ndjson", Stored("elastic")
    settings, types = {}, {"status": int}

    def write(self, body, query, is_overloaded):
        *lines, end = body.split("\n")
        assert end == "" and len(lines) % 2 == 0
        items = []
        for action, document in zip(map(json.loads, lines[::2]), map(json.loads, lines[1::2])):
            key = action["create"]["_id"]
            assert 0 < len(key) <= 512
            if is_overloaded and len(items) % 2 == 0:
                items.append({"status": 429, "error": {"type": "es_rejected_execution_exception"}})
            elif clash := self.clash(document.get("fields", document)):
                reason = f"failed to parse field [{'fields.' * ('fields' in document)}{clash}] of type [long] in document with id '{key}'"
                items.append({"status": 400, "error": {"type": "mapper_parsing_exception", "reason": reason}})
            else:
                items.append({"status": 201 if self.stored.add(key, document) else 409})
        return 200, {"items": [{"create": item} for item in items]}

    def clash(self, fields):
        return next((key for key, it in fields.items() if self.types.setdefault(key, type(it)) is int and type(it) is not int), None)

    def other(self, path, body):
        index, _, action = path[1:].partition("/")
        request = (self.command, action)
        if request == ("GET", "_search"):
            return 200, {"hits": {"hits": [{"_source": document} for document in self.stored.values()]}}
        if request == ("POST", "_search"):
            query = json.loads(body)
            hits = [{"_source": it, "sort": [it[key] for key in query["sort"]]} for it in self.stored.values()]
            hits = sorted((it for it in hits if it["sort"] > query.get("search_after", [])), key=lambda it: it["sort"])
            return 200, {"hits": {"hits": hits[:query["size"]]}}
        if action == "_settings" and not self.settings:
            return 404, {"error": {"type": "index_not_found_exception"}}
        if request == ("GET", "_settings"):
            return 200, {index: {"settings": {key: value for key, value in self.settings.items() if value}}}
        if request == ("PUT", "_settings"):
            self.settings.update(json.loads(body))
        elif request == ("PUT", ""):
            assert not self.settings
            self.settings["index.number_of_replicas"] = "1"
        else:
            assert request in [("GET", ""), ("POST", "_flush"), ("POST", "_refresh")] and not body
        return 200, {"acknowledged": True}


class Loki(Handler):
    """It takes the good lines of a request that it refuses, and ignores a line that it has."""

    authorization = "Bearer battery-staple"
    write_path, content_type, stored = "/loki/api/v1/push", "application/json", Stored("loki")
    newest = Counter()

    def write(self, body, query, is_overloaded):
        if is_overloaded:
            return 429, "ingestion rate limit exceeded"
        if self.headers["x-scope-orgid"] != "shop":
            return 401, "no org id"
        streams = json.loads(body)["streams"]
        response = (204, "") if streams else (422, "at least one valid stream is required")
        for stream in streams:
            assert 0 < len(stream["stream"]) <= 15
            assert all(re.fullmatch(r"[a-z_]\w*", name) and isinstance(text, str) for name, text in stream["stream"].items())
            labels = json.dumps(stream["stream"], sort_keys=True)
            for time, line in stream["values"]:
                assert re.fullmatch(r"\d{19}", time)
                self.newest[labels] = max(self.newest[labels], int(time))
                if len(line.encode()) > LOKI_LINE_MAX:
                    response = 400, "max entry size exceeded"
                elif int(time) < self.newest[labels] - LOKI_BEHIND_NS_MAX:
                    response = 400, "entry too far behind"
                else:
                    self.stored.add(labels + time + line, line)
        return response


class VictoriaLogs(Handler):
    """It has no ids, and drops a long line without a word."""

    write_path, content_type, stored = "/insert/jsonline", "application/stream+json", Stored("victoria")

    def write(self, body, query, is_overloaded):
        if is_overloaded:
            return 503, "too many concurrent inserts"
        assert [self.headers[name] for name in ("accountid", "projectid", "x-team", "x-key")] == ["12", "34", "ops", "correct-horse"]
        for document in (json.loads(line) for line in body.split("\n")[:-1] if len(line.encode()) < VICTORIA_LINE_MAX):
            datetime.fromisoformat(document[query["_time_field"]])
            assert isinstance(document[query["_msg_field"]], str)
            assert set(query["_stream_fields"].split(",")) & set(document)
            self.stored.add(len(self.stored), document)
        return 200, ""


def main():
    handlers = {3100: Loki, 9428: VictoriaLogs} | ({} if os.environ.get("REGROW_FULL") else {9200: Elasticsearch})
    for port, handler in handlers.items():
        server = HTTPServer(("127.0.0.1", port), handler)
        if handler is Loki:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain("server.pem", "server.key")
            server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever).start()


if __name__ == "__main__":
    main()
