"""Runs each scenario against Consul and against Regrow, and compares what they show.

A result may differ only if `DIFFERENCES` has it, with words by which the guide lists that difference.
"""

import http.client
import json
import os
import re
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import quote

DIFFERENCES = {
    "called as shop.example.com": "Other names are refused",
    "service.sd.example": "`service.consul` exists",
    "filed.service.west.sd.example": "another datacenter gets NXDOMAIN",
    "an unknown service": "An unknown id",
    "an unknown check": "An unknown id",
    "that address": "An address with a port",
    "output of exit 2": "The output of a check",
    "output of http 200": "The output of a check",
    "output of tcp 1": "The output of a check",
    "Service.Meta.none is empty": "`is empty` also takes a single value",
    "PUT j//a": "`a//b` is the key `a/b`",
}
# These name the machine or a moment, or belong to the service mesh.
UNSTABLE = re.compile(r"(Create|Modify)Index|.*TaggedAddresses|(Service)?(Proxy|Connect|Kind)|ContentHash|NodeMeta|Datacenter|LTime")
UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
FILTERS = [
    'Service.Meta.env == prod', 'Service.Meta.env != "prod"', 'Service.Meta["env"] == `prod`', 'v1 in Service.Tags', '"v1" not in Service.Tags',
    'Service.Tags contains "v1"', 'Service.Tags is empty', 'Service.Tags is not empty', 'Service.Port==81', 'Service.Port == "81"',
    'env in Service.Meta', 'not (Service.Port == 81 or Service.Port == 82)', 'Service.ID matches "^f[12]$"', 'Service.ID not matches "1"',
    'Checks.Status == passing and Node.Node == n1', 'Service.Meta.none == ""', 'Service.Meta.none is empty', '"f" in Service.ID',
    'Service.Port = 81', "Service.ID == 'f1'", 'service.id == f1', 'Service.Port == 81 AND Service.ID == f1', 'Service.Port > 80',
    'Service.Tags == v1', 'Service.Port == eighty',
]


def stable(value):
    if isinstance(value, dict):
        value = {key: it for key, it in value.items() if not UNSTABLE.fullmatch(key) and it not in (None, "", [], {})}
        return {key: stable(it) for key, it in value.items()}
    if isinstance(value, list):
        return [stable(it) for it in value]
    return UUID.sub("UUID", value) if isinstance(value, str) else value


def until(look):
    deadline = time.monotonic() + 60
    while not (result := look()):
        assert time.monotonic() < deadline
        time.sleep(0.1)
    return result


class Agent:
    def __init__(self, name, port):
        self.name, self.port = name, port

    def send(self, path, method="GET", body=None, headers=None):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=90)
        connection.request(method, f"/v1/{path}", None if body is None else json.dumps(body), headers or {})
        return connection

    def ask(self, *request):
        response = self.send(*request).getresponse()
        text = response.read()
        return response.status, json.loads(text) if response.status == 200 and text else None, response.headers["x-consul-index"]

    def get(self, path):
        return self.ask(path)[1]

    def put(self, path, body=None):
        return self.ask(path, "PUT", body)[0]

    def register(self, name, query="", **more):
        return self.put(f"agent/service/register{query}", {"Name": name, **more})

    def checks(self, service, key="Status"):
        return {it["CheckID"]: it[key] for it in self.get(f"health/checks/{service}")}

    def dig(self, question):
        text = subprocess.check_output(["dig", "@127.0.0.1", "-p", str(self.port + 100), "+noall", "+comments", "+answer", *question.split()], text=True)
        return re.search(r"status: (\w+)", text)[1], sorted(line.split()[1:] for line in text.splitlines() if line and line[0] != ";")


class Service(BaseHTTPRequestHandler):
    """Answers checks with the status in their path, and appends what a watch posts to the file in its path."""

    def do_GET(self):
        self.send_response(int(self.path[1:4]))
        self.send_header("content-length", "99" if self.path.endswith("endless") else "4")
        self.end_headers()
        self.wfile.write(b"body")
        self.rfile.read(1)

    def do_POST(self):
        with open(self.path, "ab") as file:
            file.write(self.rfile.read(int(self.headers["content-length"])))
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


def files(agent):
    until(lambda: agent.get("health/service/filed?passing"))
    for path in ["agent/service/filed", "catalog/service/filed?dc=east", "catalog/datacenters", "health/checks/filed"]:
        yield path, agent.get(path)
    for host in ["consul", "consul.service.consul:8500", "shop.example.com"]:
        yield f"called as {host}", agent.ask("status/peers", "GET", None, {"Host": host})[0]


def dns(agent):
    for question in [
        "filed.service.sd.example", "FILED.service.east.sd.example", "filed.service.consul", "v1.filed.service.sd.example",
        "v9.filed.service.sd.example", "none.service.sd.example", "filed.service.sd.example AAAA", "filed.service.sd.example SRV",
        "_filed._tcp.service.sd.example SRV", "_filed._v1.service.sd.example SRV", "filed.service.sd.example +tcp", "n1.node.sd.example",
        "0a000007.addr.east.sd.example", "-x 127.0.0.1", "-x 10.0.0.7", "outside.example", "service.sd.example", "filed.service.west.sd.example",
    ]:
        yield question, agent.dig(question)


def registering_again(agent):
    agent.register("again", Tags=["a"], Meta={"a": "1"}, Checks=[{"TTL": "1h"}, {"TTL": "1h"}])
    yield "new checks", agent.checks("again")
    agent.put("agent/check/pass/service:again:1")
    agent.register("again", Port=2, Checks=[{"TTL": "1h"}, {"TTL": "2h"}])
    yield "the same checks", (agent.checks("again"), agent.get("agent/service/again"))
    agent.register("again")
    yield "without checks", agent.checks("again")
    agent.register("again", "?replace-existing-checks=true", Check={"TTL": "1h", "Status": "passing"})
    yield "replacing checks", agent.checks("again")
    agent.put("agent/service/maintenance/again?enable=true")
    agent.register("again")
    yield "in maintenance", agent.checks("again")
    yield "deregistering", (agent.put("agent/service/deregister/again"), agent.checks("again"))
    yield "an unknown service", agent.put("agent/service/deregister/again")
    yield "no name, or no interval", (agent.register(""), agent.register("wrong", Check={"TCP": "localhost:1"}))
    yield "an address with a port", agent.register("ported", Address="10.0.0.8:80")
    yield "that address", agent.get("agent/service/ported")


def ttls(agent):
    agent.register("ttl", Check={"TTL": "1h"})
    for step in ["pass/service:ttl?note=one", "pass/service:ttl?note=two", "fail/service:ttl", "warn/service:ttl?note=three"]:
        yield step, (agent.put(f"agent/check/{step}"), agent.get("agent/checks")["service:ttl"], agent.checks("ttl"))
    yield "a wrong status", agent.put("agent/check/update/service:ttl", {"Status": "fine"})
    yield "an unknown check", agent.put("agent/check/pass/none")
    agent.register("brief", Check={"TTL": "1s", "Status": "passing"})
    until(lambda: "critical" in agent.checks("brief").values())
    yield "expiry", agent.checks("brief", "Output")["service:brief"][:len("TTL expired")]


def outputs(agent):
    kinds = {f"http {path}": {"HTTP": f"http://127.0.0.1:9700/{path}"} for path in ["200", "429", "503", "200-endless"]}
    kinds |= {f"exit {code}": {"Args": ["sh", "-c", f"printf said; exit {code}"]} for code in range(3)}
    kinds |= {f"tcp {port}": {"TCP": f"127.0.0.1:{port}"} for port in [1, 9700]}
    agent.register("kinds", Checks=[{"CheckID": name, "Interval": "1s", "Timeout": "3s", **kind} for name, kind in kinds.items()])
    said = until(lambda: all((all_checks := agent.get("agent/checks"))[name]["Output"] for name in kinds) and all_checks)
    for name in kinds:
        yield name, (said[name]["Status"], said[name]["Type"])
    for name in ["exit 0", "exit 2", "http 200", "tcp 1"]:
        yield f"output of {name}", said[name]["Output"]
    agent.put("agent/service/deregister/kinds")


def blocking(agent):
    """A query has slept through a change if it takes all of its time."""
    paths = ["catalog/services", "catalog/nodes", "catalog/service/ttl", "health/service/ttl", "health/service/filed", "kv/watched/a"]
    for name, change in {
        "a note": lambda: agent.put("agent/check/warn/service:ttl?note=four"),
        "a status": lambda: agent.put("agent/check/pass/service:ttl"),
        "a tag": lambda: agent.register("ttl", Tags=["new"]),
    }.items():
        indexes, began = [agent.ask(path)[2] for path in paths], time.monotonic()
        waiting = [agent.send(f"{path}?wait=4s&index={index}") for path, index in zip(paths, indexes)]
        # An agent does not show its waiting queries. One that was sent later and has timed out was behind them.
        agent.ask(f"{paths[-1]}?wait=500ms&index={indexes[-1]}")
        change()
        with ThreadPoolExecutor(len(paths)) as pool:
            ends = pool.map(lambda it: it.getresponse() and time.monotonic(), waiting)
            yield from ((f"{name} wakes {path}", end - began < 4) for path, end in zip(paths, ends))


def filters(agent):
    agent.register("f", ID="f1", Port=81, Tags=["v1"], Meta={"env": "prod"})
    agent.register("f", ID="f2", Port=82, Tags=["v2", "v10"], Meta={"env": "test"})
    agent.register("f", ID="f3", Port=83)
    for text in FILTERS:
        found = agent.get(f"health/service/f?filter={quote(text)}")
        yield text, "an error" if found is None else [it["Service"]["ID"] for it in found]


def keys(agent):
    for path in ["k/a?flags=7", "k/b/c", "k/a?cas=0", "k/new?cas=0", "kk", "j//a"]:
        yield f"PUT {path}", agent.ask(f"kv/{path}", "PUT", 1)[:2]
    for path in ["k/a", "k/a?raw", "k?recurse", "k/?keys&separator=/", "none", "none?recurse", "none?keys"]:
        yield f"GET {path}", agent.ask(f"kv/{path}")[:2]


def watches(agent):
    def last(kind, word):
        file = Path(f"{agent.name}.{kind}")
        return json.loads(until(lambda: file.exists() and re.search(f".*{word}.*\n", file.read_text()))[0])

    agent.put("kv/watched/a", 1)
    for kind in ["key", "keyprefix"]:
        yield f"watch of a {kind}", last(kind, "watched")
    yield "watch of a service", [it["Service"] for it in last("service", "filed")]
    yield "watch of checks", [it["CheckID"] for it in last("checks", "service:ttl")]
    for payload, in_base64 in [(1, "MQ=="), (2, "Mg==")]:
        agent.put("event/fire/deploy", payload)
        yield f"watch of event {payload}", last("event", in_base64)


def results(agent):
    scenarios = [files, dns, registering_again, ttls, watches, blocking, outputs, filters, keys]
    return {name: stable(json.loads(json.dumps(result))) for scenario in scenarios for name, result in scenario(agent)}


def main():
    threading.Thread(target=ThreadingHTTPServer(("127.0.0.1", 9700), Service).serve_forever, daemon=True).start()
    theirs, ours = ThreadPoolExecutor().map(results, [Agent("consul", 9500), Agent("regrow", 8500)])
    guide = " ".join(Path(os.environ["REPOSITORY"], "docs/toolbox/consul.md").read_text().split())
    wrong = [f"{name}\n  Consul: {theirs[name]}\n  Regrow: {ours[name]}" for name in ours if (theirs[name] != ours[name]) != (name in DIFFERENCES)]
    wrong += [f"the guide does not say: {words}" for words in DIFFERENCES.values() if words not in guide]
    print(f"{len(ours)} results, {len(DIFFERENCES)} listed differences")
    sys.exit("\n".join(wrong) or None)


main()
