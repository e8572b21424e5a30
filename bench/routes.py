"""HTTPS through Regrow's proxy against a hand-written HAProxy, Caddy and Traefik, and how fast an endpoint leaves."""

import http.client
import json
import os
import random
import re
import signal
import socket
import ssl
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import loop
import nomad
import trial
from cluster import REGROW, Cluster, free_port, until
from figures import Table, spread, version
from proc import cpu_ms_since, memory_mb, thread_times_ns

TITLE = "Domains and HTTPS"
TRAEFIK = "/usr/local/lib/regrow-tests/traefik/bin/traefik"
# The agent reads the counters of all routes once in this time.
TRAFFIC_PERIOD_S = 10
# A shared machine changes its speed from second to second. In turns this short, all proxies meet the same changes.
TURN_S = 0.1
TURNS = 80
# All connect at once before the first turn.
CONNECTING_S = 0.5
DEFAULTS = "defaults\n  mode http\n  timeout connect 2s\n  timeout client 1m\n  timeout server 1m\n"
APP = f"""global
  nbthread 1
  maxconn 1000
{DEFAULTS}frontend app
  bind "$ADDRESS:$PORT"
  http-request return content-type text/plain string hello
"""
HOLDER = """import os, socket
server, kept = socket.create_server(("127.0.0.1", int(os.environ["PORT"]))), []
while True:
    kept.append(server.accept()[0])
    try:
        if kept[-1].recv(9999):
            kept[-1].sendall(b"HTTP/1.1 101 Switching Protocols\\r\\nConnection: upgrade\\r\\nUpgrade: websocket\\r\\n"
                             b"Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\\r\\n\\r\\n")
    except OSError:
        pass
"""


@contextmanager
def regrow(routes: int, https: int, folder: Path, ports: str = "23060-23079") -> Iterator[Cluster]:
    """Three instances on https://localhost. Each other route has a registered service of its own."""
    web = {"command": ["haproxy", "-db", "-f", "app.cfg"], "size": 3, "check": "/", "domain": "localhost",
           "port": ports, "backoff": {"first": "1ms", "max": "1ms", "reset": "1ms"}}
    others = {f"r{n}": {"domain": f"r{n}.test", "service": f"r{n}"} for n in range(1, routes)}
    spec = {"cluster": "bench", "proxy": {"address": "127.0.0.1", "http": free_port(), "https": https},
            "groups": {"web": web}, "routes": others}
    cluster = Cluster(json.dumps(spec), [("app.cfg", APP)], ["--master-key", str(folder / "master.key")])
    try:
        cluster.until_healthy()
        api = http.client.HTTPConnection("localhost")
        api.sock = socket.socket(socket.AF_UNIX)
        api.sock.connect(str(cluster.folder / "data/regrow.sock"))
        for name in others:
            api.request("PUT", "/v1/agent/service/register", json.dumps({"Name": name, "Port": 23060}))
            api.getresponse().read()
        until("all routes serve", lambda: all(it["state"] == "serving" for it in cluster.status()["routes"]))
        yield cluster
    finally:
        cluster.close()


def peers(folder: Path, servers: list[str]) -> dict[str, tuple[int, list[str]]]:
    """Writes their configurations, and returns the port and the command of each."""
    haproxy, caddy, traefik = free_port(), free_port(), free_port()
    subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost "
                   "-addext subjectAltName=DNS:localhost -out tls.pem -keyout tls.pem.key".split(),
                   cwd=folder, check=True, capture_output=True)
    (folder / "haproxy.cfg").write_text(f"""{DEFAULTS}  option redispatch 1
  retry-on conn-failure empty-response
frontend https
  bind 127.0.0.1:{haproxy} ssl crt tls.pem alpn h2,http/1.1
  http-request set-header x-forwarded-for %[src]
  http-request set-header x-forwarded-proto https
  use_backend web if {{ req.hdr(host),field(1,:) -i localhost }}
backend web
  balance roundrobin
  http-request disable-l7-retry unless {{ method GET HEAD OPTIONS }}
""" + "".join(f"  server s{n} {server}\n" for n, server in enumerate(servers)))
    (folder / "Caddyfile").write_text(f"{{\nadmin off\nauto_https off\n}}\nhttps://localhost:{caddy} {{\nbind 127.0.0.1\n"
                                      f"tls tls.pem tls.pem.key\nreverse_proxy {' '.join(servers)}\n}}\n")
    (folder / "routes.yaml").write_text(json.dumps({
        "http": {"routers": {"web": {"rule": "Host(`localhost`)", "service": "web", "tls": {}}},
                 "services": {"web": {"loadBalancer": {"servers": [{"url": f"http://{it}"} for it in servers]}}}},
        "tls": {"certificates": [{"certFile": "tls.pem", "keyFile": "tls.pem.key"}]}}))
    return {
        "HAProxy by hand": (haproxy, ["haproxy", "-db", "-f", "haproxy.cfg"]),
        "Caddy": (caddy, ["caddy", "run", "--config", "Caddyfile"]),
        "Traefik": (traefik, [TRAEFIK, f"--entrypoints.web.address=127.0.0.1:{traefik}",
                              "--providers.file.filename=routes.yaml", "--global.checknewversion=false"]),
    }


def answers(port: int) -> bool:
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    connection = http.client.HTTPSConnection("localhost", port, context=context)
    try:
        connection.request("GET", "/")
        return connection.getresponse().read() == b"hello"
    except OSError:
        return False


def requests_a_second(ports: dict[str, int], *flags: str) -> dict[str, float]:
    """Each proxy has a `wrk` of its own, which is stopped outside its turns."""
    with ExitStack() as stack:
        loads = {}
        for name, port in ports.items():
            command = ["wrk", "-t1", "-c32", "-d2m", "--timeout", "1m", *flags, f"https://localhost:{port}/"]
            loads[name] = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
            stack.callback(loads[name].kill)
        time.sleep(CONNECTING_S)
        seconds = dict.fromkeys(loads, CONNECTING_S / len(loads))
        for load in loads.values():
            load.send_signal(signal.SIGSTOP)
        for _ in range(TURNS):
            for name in random.sample(list(loads), len(loads)):
                start = time.monotonic()
                loads[name].send_signal(signal.SIGCONT)
                time.sleep(TURN_S)
                loads[name].send_signal(signal.SIGSTOP)
                seconds[name] += time.monotonic() - start
        # A stopped `wrk` could give SIGINT to a thread that does not end it.
        for last in (signal.SIGCONT, signal.SIGINT):
            for load in loads.values():
                load.send_signal(last)
            time.sleep(0.01)
        return {name: requests(load.communicate()[0]) / seconds[name] for name, load in loads.items()}


def requests(output: str) -> int:
    if re.search("Socket errors|Non-2xx", output):
        raise SystemExit(f"requests failed:\n{output}")
    return int(output.split(" requests in ")[0].split()[-1])


def throughput(folder: Path, rounds: int) -> Table:
    ports = {"Regrow": free_port()}
    with regrow(1, ports["Regrow"], folder) as cluster, ExitStack() as stack:
        for name, (port, command) in peers(folder, [f"127.0.0.1:{it['port']}" for it in cluster.instances("web")]).items():
            # A session of its own, as Regrow's HAProxy has: the kernel may share the processors by sessions.
            peer = stack.enter_context(subprocess.Popen(
                command, cwd=folder, env={"PATH": os.environ["PATH"], "HOME": str(folder)},
                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True))
            stack.callback(peer.terminate)
            ports[name] = port
        until("all answer", lambda: all(map(answers, ports.values())))
        runs = [requests_a_second(ports) for _ in range(rounds)]
        (folder / "post.lua").write_text('wrk.method = "POST"\nwrk.body = "hello"\n')
        script = f"-s{folder}/post.lua"
        posts = [requests_a_second(ports, script) for _ in range(max(1, rounds // 2))]
    table = Table("HTTPS", "requests a second", "Regrow's ratio", "wanted", "met")
    table.row("Regrow", spread([run["Regrow"] for run in runs], "{:,.0f}"), "", "", "")
    for name, wanted in {"HAProxy by hand": 0.9, "Caddy": 2, "Traefik": 2}.items():
        ratio = statistics.median(run["Regrow"] / run[name] for run in runs)
        table.row(name, spread([run[name] for run in runs], "{:,.0f}"), f"{ratio:.3f}", f"≥ {wanted}", ratio >= wanted)
    for name in ports:
        ratio = statistics.median(run["Regrow"] / run[name] for run in posts)
        verdict = ("≥ 0.7", ratio >= 0.7) if name == "HAProxy by hand" else ("", "")
        table.row(f"{name}, POST", spread([run[name] for run in posts], "{:,.0f}"), f"{ratio:.2f}", *verdict)
    return table


def open_websocket(port: int) -> socket.socket:
    connection = socket.create_connection(("127.0.0.1", port), timeout=10)
    connection.sendall(b"GET / HTTP/1.1\r\nHost: a0.test\r\nConnection: upgrade\r\nUpgrade: websocket\r\n"
                       b"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n")
    if b" 101 " not in connection.recv(9999):
        raise SystemExit("the proxy does not pass a websocket")
    return connection


def proxy_memory_mb(port: int) -> float:
    """Of HAProxy's master and all its workers."""
    listener = subprocess.check_output(["ss", "-Hltnp", f"sport = {port}"], text=True)
    folder = os.readlink(f"/proc/{listener.split('pid=')[1].split(',')[0]}/cwd")
    pids = subprocess.check_output(["pgrep", "-x", "haproxy"], text=True).split()
    return float(sum(memory_mb(pid, "Pss") for pid in pids if os.readlink(f"/proc/{pid}/cwd") == folder))


def memory_around_new_domains(folder: Path, count: int, with_own_routes: bool) -> tuple[float, float]:
    """200 domains, and `count` more one by one. A websocket is opened before each."""
    http_port = free_port()

    def spec(added: int) -> str:
        routes = {f"r{first}": [f"a{n}.test" for n in range(first, first + 50)] for first in range(0, 200, 50)}
        for n in range(added):
            routes.setdefault(f"new{n}" if with_own_routes else "r0", []).append(f"new{n}.test")
        return json.dumps({
            "cluster": "bench", "proxy": {"address": "127.0.0.1", "http": http_port, "https": https_port},
            "groups": {"web": {"command": ["python3", "holder.py"], "check": {"tcp": True}}},
            "routes": {name: {"domain": domains, "service": "web", "https": "optional"} for name, domains in routes.items()}})

    https_port = free_port()
    cluster = Cluster(spec(0), [("holder.py", HOLDER)], ["--master-key", str(folder / "master.key")])
    with ExitStack() as stack:
        stack.callback(cluster.close)
        cluster.until_healthy()
        before = proxy_memory_mb(http_port)
        for added in range(1, count + 1):
            stack.enter_context(open_websocket(http_port))
            (cluster.folder / "regrow.yaml").write_text(spec(added))
            subprocess.run([REGROW, "apply", "--wait", "1m"], cwd=cluster.folder, env=cluster.env, check=True, capture_output=True)
        return before, proxy_memory_mb(http_port)


def memory(folder: Path, count: int) -> Table:
    table = Table(f"200 domains, and {count} more", "HAProxy's MB before", "after", "growth", "wanted", "met")
    for name, with_own_routes in {"in a route": False, "each with a new route": True}.items():
        before, after = memory_around_new_domains(folder, count, with_own_routes)
        table.row(name, f"{before:.0f}", f"{after:.0f}", f"{after / before:.2f}", "≤ 1.5", after <= 1.5 * before)
    return table


def is_in_rotation(admin: str, instance: str) -> bool:
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(admin)
        connection.sendall(b"show servers state route:web\n")
        return bool(re.search(rf" {instance}:\S+ \S+ 2 0 ", connection.makefile().read()))


def kill(cluster: Cluster, admin: str, number: int) -> tuple[float, float]:
    """Milliseconds: until the instance is out of rotation, and of the agent's CPU until it is back."""
    victim = cluster.instances("web")[number % 3]
    time.sleep(0.3)
    before, start = thread_times_ns(cluster.agent.pid), time.monotonic()
    os.kill(victim["pid"], signal.SIGKILL)
    until("out of rotation", lambda: not is_in_rotation(admin, victim["id"]), 0.0005)
    took = (time.monotonic() - start) * 1000
    until("back in rotation", lambda: is_in_rotation(admin, victim["id"]))
    time.sleep(0.2)
    return took, cpu_ms_since(cluster.agent.pid, before)


def kills(folder: Path, sizes: list[int], count: int) -> Table:
    """A cluster for each number of routes. They run at the same time, and take turns."""
    table = Table("SIGKILL of an instance", "ms until out of rotation", "Nomad", "ratio", "wanted", "met", "agent's CPU ms until back",
                  "idle, CPU ms a second")
    theirs = [trial.run(loop.nomad_kills, max(2, count // 5), 1000, routes, False)["out"] for routes in sizes]
    with ExitStack() as stack:
        clusters = []
        for index, routes in enumerate(sizes):
            https, first = free_port(), 23060 + 20 * index
            cluster = stack.enter_context(regrow(routes, https, folder, f"{first}-{first + 19}"))
            listener = subprocess.check_output(["ss", "-Hltnp", f"sport = {https}"], text=True)
            clusters.append((cluster, f"/proc/{listener.split('pid=')[1].split(',')[0]}/cwd/run/admin"))
        turns = [[kill(cluster, admin, number) for cluster, admin in clusters] for number in range(count)]
        before = [thread_times_ns(cluster.agent.pid) for cluster, _ in clusters]
        time.sleep(TRAFFIC_PERIOD_S)
        for index, (cluster, _) in enumerate(clusters):
            times, cpu_ms = zip(*(turn[index] for turn in turns), strict=True)
            idle_ms = cpu_ms_since(cluster.agent.pid, before[index]) / TRAFFIC_PERIOD_S
            ratio = statistics.median(times) / statistics.median(theirs[index])
            table.row(f"{sizes[index]:,} routes", spread(times, "{:.1f}"), spread(theirs[index], "{:.0f}"), f"{ratio:.3f}", "≤ 20",
                      statistics.median(times) <= 20, spread(cpu_ms, "{:.1f}"), f"{idle_ms:.1f}")
    return table


def section(quick: bool) -> str:
    with tempfile.TemporaryDirectory() as name:
        speed = throughput(Path(name), 1 if quick else 6)
        growth = memory(Path(name), 5 if quick else 50)
        table = kills(Path(name), [10, 100 if quick else 1000], 5 if quick else 50)
    haproxy, traefik = version("haproxy", "-v").split()[2], version(TRAEFIK, "version").split()[-1]
    return f"HAProxy {haproxy}, Caddy {version('caddy', 'version')}, Traefik {traefik}, {nomad.release()}.\n\n{speed}\n\n{growth}\n\n{table}\n"
