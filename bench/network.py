"""A call by name against a direct one, and the private network against the same WireGuard set up by hand."""

import json
import os
import random
import socket
import statistics
import subprocess
import sys
import time
from contextlib import ExitStack

from cluster import REGROW, ROOT, until
from figures import Table, spread, version
from hosts import CONTROL, Lan, namespace
from routes import APP

TITLE = "Names and the private network"
BY_HAND = {"c1": "10.99.0.1", "c2": "10.99.0.2"}
BULK_PORT, HAND_PORT = 5201, 5202
BARE_PROXY = "127.0.0.1:5203"
ADDED_MS_MAX = 0.3
SPEC = {
    "cluster": "bench",
    "network": {"private": True},
    "groups": {
        "app": {"command": ["haproxy", "-db", "-f", "app.cfg"], "check": "/", "placement": {"nodes": ["c2"]}},
        "bulk": {"command": ["iperf3", "-s", "-B", "${ADDRESS}", "-p", "${PORT}"], "port": BULK_PORT, "check": {"process": True},
                 "placement": {"nodes": ["c2"]}},
        "process": {"command": ["sleep", "1h"], "environment": {"APP": "${service.app}", "BULK": "${service.bulk}"},
                    "placement": {"nodes": ["c1"]}},
        "container": {"provider": "docker", "image": "box:1", "init": True, "command": ["sleep", "3600"],
                      "environment": {"APP": "${service.app}"}, "placement": {"nodes": ["c1"]}},
    },
}


class Pair(Lan):
    """Two nodes of Regrow. The first has the callers, and a Docker."""

    def __init__(self, stack: ExitStack) -> None:
        super().__init__(stack)
        self.environment = os.environ | {"DOCKER_HOST": f"unix://{self.folder}/docker.sock"}
        (self.folder / "daemon.json").write_text("{}")
        docker = self.start("c1", "dockerd", "--config-file", "daemon.json", "--data-root", self.folder / "docker", "--pidfile", "docker.pid",
                            "--exec-root", self.folder / "run", "-H", self.environment["DOCKER_HOST"])
        stack.callback(docker.wait)
        stack.callback(docker.terminate)
        until("Docker answers", (self.folder / "docker.sock").exists)
        subprocess.run([ROOT / "scripts/base-image.sh", "box:1"], env=self.environment, check=True)
        for host, store in (("c1", f"--etcd={CONTROL['c1']}:2379"), ("c2", f"--store=http://{CONTROL['c1']}:2379")):
            self.agents[host] = self.start(host, REGROW, "agent", "--node", host, "--data", host, "--insecure", "--gossip", f"{CONTROL[host]}:7946",
                                           "--http", f"{CONTROL[host]}:8500", store)
            until("the agent answers", lambda host=host: host in self.run("c1", REGROW, "--data", "c1", "node", "ls", check=False))  # type: ignore[misc]
        (self.folder / "app.cfg").write_text(APP)
        (self.folder / "regrow.yaml").write_text(json.dumps(SPEC))
        stack.callback(self.regrow, "down", "--cluster", "bench")
        self.regrow("apply", "--wait", "2m")

    def start(self, host: str, *words: object) -> subprocess.Popen[bytes]:
        # `ip netns exec` would hide the control groups.
        command = ["nsenter", f"--net=/run/netns/{namespace(host)}", *map(str, words)]
        return subprocess.Popen(command, cwd=self.folder, env=self.environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                                start_new_session=True)

    def regrow(self, *words: str) -> str:
        return self.run("c1", REGROW, "--data", "c1", *words).strip()

    def endpoint(self, service: str) -> str:
        return next(it for it in json.loads(self.regrow("status", "--json"))["services"] if it["name"] == service)["endpoints"][0]["address"]

    def container_pid(self) -> str:
        return subprocess.check_output("docker inspect -f '{{.State.Pid}}' $(docker ps -q)", shell=True, env=self.environment, text=True).strip()

    def connect_by_hand(self) -> str:
        """Returns which WireGuard it is. Regrow makes the same choice."""
        keys = {host: subprocess.check_output(["wg", "genkey"], text=True) for host in BY_HAND}
        for host, other in (("c1", "c2"), ("c2", "c1")):
            name = f"hand{host}{os.getpid()}"
            self.run(host, "ip", "link", "add", name, "type", "wireguard", check=False)
            is_in_kernel = bool(self.run(host, "ip", "link", "show", name, check=False))
            if not is_in_kernel:
                daemon = self.start(host, "wireguard-go", "--foreground", name)
                self.stack.callback(daemon.wait)
                self.stack.callback(daemon.terminate)
                until("wireguard-go answers", lambda host=host, name=name: self.run(host, "wg", "show", name, check=False))  # type: ignore[misc]
            (self.folder / "key").write_text(keys[host])
            peer = subprocess.check_output(["wg", "pubkey"], input=keys[other], text=True).strip()
            self.run(host, "wg", "set", name, "private-key", "key", "listen-port", 51820, "peer", peer, "endpoint", f"{CONTROL[other]}:51820",
                     "allowed-ips", BY_HAND[other])
            self.ip(host, f"address add {BY_HAND[host]}/24 dev {name}", f"link set {name} mtu 1420 up")
        self.start("c2", "iperf3", "-s", "-B", BY_HAND["c2"], "-p", HAND_PORT)
        return "the kernel's WireGuard" if is_in_kernel else version("wireguard-go", "--version")


def call(connection: socket.socket) -> None:
    connection.sendall(b"GET / HTTP/1.1\r\nhost: app\r\n\r\n")
    if not connection.recv(999).endswith(b"hello"):
        raise SystemExit("a call has failed")


def measure_calls(count: int, targets: list[str]) -> list[list[float]]:
    """Median milliseconds for each target, on an open connection and with a new one. The targets take turns."""
    addresses = [(host, int(port)) for host, port in (target.split(":") for target in targets)]
    kept = [socket.create_connection(address) for address in addresses]
    times: list[tuple[list[float], list[float]]] = [([], []) for _ in targets]
    for _ in range(count):
        for index in random.sample(range(len(targets)), len(targets)):
            start = time.perf_counter()
            call(kept[index])
            middle = time.perf_counter()
            with socket.create_connection(addresses[index]) as connection:
                call(connection)
                times[index][1].append(time.perf_counter() - middle)
            times[index][0].append(middle - start)
            # The packets that close it must not count for the next call.
            time.sleep(0.002)
    return [[statistics.median(kind) * 1000 for kind in target] for target in times]


def latency(pair: Pair, count: int) -> Table:
    table = Table("a call to another node, ms at p50", "by name", "direct", "ratio", "added", "wanted", "met")
    direct, name = pair.endpoint("app"), pair.regrow("shell", "process", "--", "printenv", "APP")
    (pair.folder / "bare.cfg").write_text(f"listen bare\n  mode tcp\n  bind {BARE_PROXY}\n  server app {direct}\n")
    bare = pair.start("c1", "haproxy", "-db", "-f", "bare.cfg")
    pair.stack.callback(bare.wait)
    pair.stack.callback(bare.terminate)
    until("the bare HAProxy answers", lambda: pair.run("c1", "curl", "-s", "--noproxy", "*", BARE_PROXY, check=False))
    node, container = f"/run/netns/{namespace('c1')}", f"/proc/{pair.container_pid()}/ns/net"
    for caller, network, target in (("a bare HAProxy by hand", node, BARE_PROXY), ("from a process", node, name), ("from a container", container, name)):
        output = subprocess.check_output(["nsenter", f"--net={network}", sys.executable, "-B", __file__, str(count), target, direct])
        for connection, named, plain in zip(("open", "new"), *json.loads(output), strict=True):
            table.row(f"{caller}, {connection} connection", f"{named:.3f}", f"{plain:.3f}", f"{named / plain:.2f}", f"{named - plain:.3f}",
                      *((f"≤ {ADDED_MS_MAX}", named - plain <= ADDED_MS_MAX) if target == name else ("", "")))
    return table


def throughput(pair: Pair, turns: int) -> Table:
    targets = {"WireGuard by hand": f"{BY_HAND['c2']}:{HAND_PORT}", "the private network": pair.endpoint("bulk"),
               "the same, by name": pair.regrow("shell", "process", "--", "printenv", "BULK")}
    rates: dict[str, list[float]] = {name: [] for name in targets}
    for _ in range(turns):
        for name in random.sample(list(targets), len(targets)):
            host, port = targets[name].split(":")
            result = json.loads(pair.run("c1", "iperf3", "-c", host, "-p", port, "-t", 1, "--json"))
            rates[name].append(result["end"]["sum_received"]["bits_per_second"] / 1e6)
            # The server listens anew after each test.
            time.sleep(0.1)
    table, base = Table("one TCP stream", "Mbit/s", "ratio", "wanted", "met"), statistics.median(rates["WireGuard by hand"])
    for name, values in rates.items():
        ratio = statistics.median(values) / base
        table.row(name, spread(values, "{:,.0f}"), f"{ratio:.2f}", *(("≥ 0.9", ratio >= 0.9) if name == "the private network" else ("", "")))
    return table


def section(quick: bool) -> str:
    with ExitStack() as stack:
        pair = Pair(stack)
        wireguard = pair.connect_by_hand()
        return f"{wireguard}.\n\n{latency(pair, 300 if quick else 3000)}\n\n{throughput(pair, 3 if quick else 20)}\n"


if __name__ == "__main__":
    print(json.dumps(measure_calls(int(sys.argv[1]), sys.argv[2:])))
