"""Sends the most expensive requests that an agent's limits allow a reader, many at a time, until a file is there.

Prints `begun` after the first answer, and at the end for each kind of request how often it got which status.

usage: TOKEN=… expensive.py HTTP_ADDRESS ETCD_ADDRESS CA_FILE STOP_FILE
"""

import base64
import collections
import http.client
import json
import os
import ssl
import sys
import threading
import urllib.parse
from typing import NamedTuple

API, ETCD, CA, STOP = sys.argv[1:]
# Clients for each kind of request.
CLIENTS = int(os.environ.get("CLIENTS", "4"))
BODY_MAX = 8 << 20


class Request(NamedTuple):
    address: str
    method: str
    path: str
    body: bytes | None = None


def post(path: str, body: object, method: str = "POST", address: str = API) -> Request:
    return Request(address, method, path, json.dumps(body, separators=(",", ":")).encode())


def plan(spec: str, **sources: str) -> Request:
    files = [["regrow.yaml", "cluster: shop\n" + spec]]
    return post("/api/plan", {"root": "/", "files": files, "sources": {f"t.{kind}": text for kind, text in sources.items()}})


def templates(kind: str, source: str, count: int = 100) -> Request:
    entries = "".join(f"  t{number}: {{source: t.{kind}, destination: out{number}}}\n" for number in range(count))
    return plan("templates:\n" + entries, **{kind: source})


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def reads(count: int) -> Request:
    events = {"request_range": {"key": encoded("/regrow/b"), "range_end": encoded("/regrow/s")}}
    return post("/v3/kv/txn", {"success": [events] * count}, address=ETCD)


def requests() -> dict[str, Request]:
    variables = ", ".join(f"V{number}: x" for number in range(2_000))
    aliases = "".join(f"  g{number}: *g\n" for number in range(22))
    patterns = " or ".join(f'Service.ID matches "(a|b{number}){{300}}"' for number in range(125))
    doubled = "{% set ns = namespace(all=[]) %}{% for i in range(999) %}{% set ns.all = ns.all + ['x' * 1000000 ~ i] %}{% endfor %}"
    return {
        "spec with aliases": plan(f"groups:\n  g: &g {{command: [a], environment: {{{variables}}}}}\n{aliases}"),
        "spec of many instances": plan("groups:\n" + "".join(f"  g{n}: {{command: [a], size: 10000}}\n" for n in range(200))),
        "long sources": templates("j2", "{{ 1 }}" * 140_000, 2),
        "repeated sources": templates("j2", "x" * 1_000_000, 5_000),
        "repeated text": plan(f"groups: {{g: {{command: [&a {'x' * 1_000_000}{', *a' * 50_000}]}}}}"),
        "wrong spec": plan(f"groups: {{g: {{command: [{'x' * 4_000_000}], {', '.join(f'k{n}: 1' for n in range(99))}}}}}"),
        "full files": templates("j2", "{{ 'x' * 2000000 }}"),
        "Jinja that keeps texts": templates("j2", doubled),
        "Jinja that writes": templates("j2", "{% for i in range(9999) %}{{ 'x' * 1000000 }}{% endfor %}"),
        "Go that builds": templates("tmpl", '{{$a := "x"}}{{range seq 1 40}}{{$a = print $a $a}}{{end}}'),
        "largest body": post("/api/plan", {"root": "/", "files": [], "sources": {"a": "x" * (BODY_MAX - 99)}}),
        "too large a body": Request(API, "POST", "/api/plan", b" " * (BODY_MAX + 1)),
        "many values": post("/v1/txn", [[0] * 499_000], "PUT"),
        "many values in a plan": post("/api/plan", {"root": "/", "files": [["", ""]] * 160_000}),
        "repeated trees": post("/v1/txn", [{"KV": {"Verb": "get-tree", "Key": ""}}] * 128, "PUT"),
        "tree": Request(API, "GET", "/v1/kv/?recurse"),
        "repeated ranges": reads(128),
        "ranges": reads(4),
        "filter": Request(API, "GET", "/v1/health/service/consul?" + urllib.parse.urlencode({"filter": patterns})),
        "search": post("/api/logs/search", {"grep": r"(\w+\s*){20}$|.", "limit": 100_000, "histogram": True}),
        "status": Request(API, "GET", "/api/status"),
        "explanation": Request(API, "GET", "/api/explain/cluster/shop"),
        "events": Request(API, "GET", "/api/events?last=10000"),
        "metrics": Request(API, "GET", "/metrics"),
        "page": Request(API, "GET", "/ui/events?q=e"),
    }


def send(request: Request) -> str:
    connection = http.client.HTTPSConnection(request.address, context=TLS, timeout=900)
    headers = {"authorization": f"Bearer {os.environ['TOKEN']}", "content-type": "application/json"}
    try:
        try:
            connection.request(request.method, request.path, request.body, headers)
        except (BrokenPipeError, ConnectionResetError, ssl.SSLError):
            return "closed"
        answer = connection.getresponse()
        while answer.read(1 << 20):
            pass
        return str(answer.status)
    except (OSError, http.client.HTTPException) as error:
        return type(error).__name__
    finally:
        connection.close()


def repeat(request: Request, results: list[str]) -> None:
    results.append(send(request))
    ANSWERED.set()
    while not os.path.exists(STOP) and results[-1] != "ConnectionRefusedError":
        results.append(send(request))


ANSWERED = threading.Event()
TLS = ssl.create_default_context(cafile=CA)
kinds = {name: request for name, request in requests().items() if name.startswith(os.environ.get("ONLY", ""))}
found: dict[str, list[str]] = {name: [] for name in kinds}
threads = [threading.Thread(target=repeat, args=(kinds[name], found[name])) for name in kinds for _ in range(CLIENTS)]
for thread in threads:
    thread.start()
ANSWERED.wait()
print("begun", flush=True)
for thread in threads:
    thread.join()
print(json.dumps({name: collections.Counter(results) for name, results in found.items()}))
