"""DNS beside BIND and Knot, the time until a registration is visible, and 2,000 watchers, beside Consul."""

import http.client
import json
import re
import socket
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

import watchers
from cluster import Cluster, free_port, until
from figures import PeerTable, Table, quantile, spread, version

TITLE = "DNS and the service registry"
SERVICES, SIZE = 100, 3
CONSUL = "/usr/local/lib/regrow-tests/consul/bin/consul"
SPEC = """cluster: bench
services: {watched: {}}
templates: {list: {source: list.j2, destination: list, wait: {min: 0s}}}
"""
LIST = "{% for it in services.watched %}{{ it.address }},{% endfor %}"
NAMED = """options {{ directory "."; pid-file none; session-keyfile none; recursion no; dnssec-validation no; notify no;
  minimal-responses yes; listen-on port {port} {{ 127.0.0.1; }}; listen-on-v6 {{ none; }}; }};
controls {{ }};
zone "consul" {{ type primary; file "consul.zone"; }};
"""
KNOT = """server:
  rundir: {folder}
  listen: 127.0.0.1@{port}
database:
  storage: {folder}
zone:
  - domain: consul
    file: {folder}/consul.zone
"""


def lookup(port, service):
    """The response to a query for addresses; empty if none came."""
    name = b"".join(bytes([len(label)]) + label.encode() for label in (service, "service", "consul", ""))
    with socket.socket(type=socket.SOCK_DGRAM) as udp:
        udp.settimeout(0.2)
        udp.sendto(b"id\0\0\0\1" + bytes(6) + name + b"\0\1\0\1", ("127.0.0.1", port))
        try:
            return udp.recv(512)
        except TimeoutError:
            return b""


def fill(folder, api):
    """Registers the services, and writes the same as a zone file."""
    zone = ["$TTL 0", "@ SOA ns hostmaster 1 3600 600 86400 0", "@ NS ns", "ns A 127.0.0.1"]
    for service in range(SERVICES):
        for n in range(SIZE):
            address, target = f"10.0.{service}.{n}", f"0a00{service:02x}{n:02x}.addr.dc1"
            watchers.register(api, name=f"s{service}", id=address, address=address, port=80)
            zone += [f"s{service}.service A {address}", f"s{service}.service SRV 1 1 80 {target}", f"{target} A {address}"]
    (folder / "consul.zone").write_text("\n".join(zone) + "\n")
    for kind in ("A", "SRV"):
        (folder / kind).write_text("".join(f"s{n}.service.consul {kind}\n" for n in range(SERVICES)))


def dnsperf(port, queries, seconds):
    """Queries a second at full load, and the p99 in ms at 10,000 a second."""
    command = ["dnsperf", "-s", "127.0.0.1", "-p", str(port), "-d", queries, "-c", "8", "-l", str(seconds)]
    full, paced = (subprocess.check_output(command + more, text=True) for more in ([], ["-v", "-Q", "10000"]))
    if not re.search(r"NOERROR \d+ \(100.00%\)", full):
        raise SystemExit(full)
    times = [float(took) * 1000 for took in re.findall(r"^> NOERROR .* ([\d.]+)$", paced, re.MULTILINE)]
    return float(re.search(r"Queries per second: +([\d.]+)", full)[1]), quantile(times, 0.99)


def rates(folder, dns, quick):
    ports = {"Regrow": dns, "BIND": free_port(), "Knot": free_port()}
    (folder / "named.conf").write_text(NAMED.format(port=ports["BIND"]))
    (folder / "knot.conf").write_text(KNOT.format(port=ports["Knot"], folder=folder))
    peers = [subprocess.Popen(command, cwd=folder, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
             for command in (["named", "-g", "-c", "named.conf"], ["knotd", "-c", "knot.conf"])]
    table = Table(f"{SERVICES} services of {SIZE} endpoints", *ports, "Regrow / Knot", "met")
    try:
        until("all answer", lambda: all(bytes([10, 0, 1, 1]) in lookup(port, "s1") for port in ports.values()))
        for kind in ("A", "SRV"):
            rounds = [[dnsperf(port, folder / kind, 3) for port in ports.values()] for _ in range(1 if quick else 3)]
            for text, form, at in (("queries a second", "{:,.0f}", 0), ("p99 at 10,000 a second, ms", "{:.2f}", 1)):
                values = [[result[at] for result in server] for server in zip(*rounds)]
                ratio = statistics.median(values[0]) / statistics.median(values[2])
                table.row(f"{kind}: {text}", *(spread(it, form) for it in values), f"{ratio:.2f}", "" if at else ratio >= 1)
    finally:
        for peer in peers:
            peer.terminate()
            peer.wait()
    return table


def visible(folder, api, dns, count):
    """Milliseconds from the start of a registration until a blocking query, DNS and a file have it, looked at in this order."""
    watchers.register(api, name="watched", port=0)
    times = []
    with socket.create_connection(("127.0.0.1", api.port)) as watcher:
        watchers.ask(watcher, 0)
        index, _ = watchers.answer(watcher)
        for n in range(1, count + 1):
            watchers.ask(watcher, index)
            time.sleep(0.1)
            start = time.monotonic()
            watchers.register(api, name="watched", address=f"10.9.9.{n}", port=n)
            index, _ = watchers.answer(watcher)
            woken = time.monotonic()
            until("DNS has it", lambda n=n: bytes([10, 9, 9, n]) in lookup(dns, "watched"), 0)
            resolved = time.monotonic()
            until("the file has it", lambda n=n: re.search(rf"10\.9\.9\.{n}\b", (folder / "list").read_text()), 0.0002)
            times.append([(at - start) * 1000 for at in (woken, resolved, time.monotonic())])
    return zip(*times)


def delays(folder: Path, port: int, dns: int, changes: int) -> list[list[float]]:
    api = http.client.HTTPConnection("127.0.0.1", port)
    fill(folder, api)
    return [*visible(folder, api, dns, 100), watchers.run(port, 2000, changes)]


def consul_delays(changes: int) -> list[list[float]]:
    """One server with its data on disk. A watch writes the file."""
    ports = {name: free_port() for name in ("http", "dns", "server", "serf_lan")}
    settings = {"server": True, "bootstrap": True, "bind_addr": "127.0.0.1", "data_dir": "data", "disable_update_check": True,
                "ports": ports | {"serf_wan": -1}, "limits": {"http_max_conns_per_client": 5000}, "performance": {"raft_multiplier": 1},
                "watches": [{"type": "service", "service": "watched", "args": ["tee", "list"]}]}
    with tempfile.TemporaryDirectory() as name:
        Path(name, "consul.json").write_text(json.dumps(settings))
        with subprocess.Popen([CONSUL, "agent", "-config-file=consul.json"], cwd=name, stdout=subprocess.DEVNULL) as agent:
            try:
                until("Consul answers", Path(name, "list").exists)
                return delays(Path(name), ports["http"], ports["dns"], changes)
            finally:
                agent.kill()


def section(quick):
    """The section of RESULTS.md."""
    port, dns, changes = free_port(), free_port(), 5 if quick else 30
    cluster = Cluster(SPEC, [("list.j2", LIST)], ["--http", f"127.0.0.1:{port}", "--dns", f"127.0.0.1:{dns}"])
    try:
        cluster.until_healthy()
        ours = delays(cluster.folder, port, dns, changes)
        speed = rates(cluster.folder, dns, quick)
    finally:
        cluster.close()
    table = PeerTable("from a registration, ms", "Consul")
    limits = {"a blocking query": 10, "DNS": 10, "a file": 10, "the last of 2,000 watchers": 1000}
    for (place, limit), our, their in zip(limits.items(), ours, consul_delays(changes)):
        table.compare(f"to {place}, {len(our)} times", "{:,.1f}", our, their, limit, is_for_all=True)
    peers = f"BIND {version('named', '-v').split()[1]}, Knot {version('knotd', '-V').split()[-1]}, {version(CONSUL, 'version')}"
    return f"{peers}. `dnsperf` shares the cores. The template has `wait: {{min: 0s}}`.\n\n{speed}\n\n{table}\n"
