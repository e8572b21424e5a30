"""From SIGKILL of a whole node (all its processes) to HAProxy on another node sending it nothing.

`regrow node add` makes a cluster of three hosts, from a fourth. Each node has a member of the store, HAProxy and a web
server. Each run kills one node of a new cluster: a follower of the store, or its leader. HAProxy's runtime socket tells the result.
"""

import json
import os
import random
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from contextlib import ExitStack, suppress
from pathlib import Path

import nomad
from cluster import REGROW, ROOT
from figures import PeerTable, spread

TITLE = "A failed node"
WAIT_S = 90
RUNS = 3
# Time for a new cluster to come to rest.
SETTLE_S = 10
NODES = (1, 2, 3)
LAPTOP = 4
PREFIX = f"rgb{os.getpid()}"
SPEC = """cluster: shop
groups:
  web: {size: 3, command: [python3, server.py], check: {http: /, interval: 500ms, timeout: 500ms}, domain: shop.test}
"""


def ip(*words):
    subprocess.run(["ip", *words], check=True, capture_output=True)


def until(what, look, every=0.02):
    end = time.monotonic() + WAIT_S
    while time.monotonic() < end:
        found = look()
        if found:
            return found
        time.sleep(every)
    raise SystemExit(f"not so after {WAIT_S} s: {what}")


class Hosts:
    """Network namespaces on a bridge."""

    def __init__(self, count):
        self.names = [f"{PREFIX}h{n}" for n in range(1, count + 1)]
        self.switch = f"{PREFIX}sw"
        ip("netns", "add", self.switch)
        ip("-n", self.switch, "link", "add", "br0", "type", "bridge")
        ip("-n", self.switch, "link", "set", "br0", "up")
        for n, name in enumerate(self.names, 1):
            ip("netns", "add", name)
            ip("link", "add", f"v{n}", "netns", self.switch, "type", "veth", "peer", "name", "eth0", "netns", name)
            ip("-n", self.switch, "link", "set", f"v{n}", "master", "br0", "up")
            ip("-n", name, "link", "set", "lo", "up")
            ip("-n", name, "addr", "add", f"{self.address(n)}/24", "dev", "eth0")
            ip("-n", name, "link", "set", "eth0", "up")

    @staticmethod
    def address(n):
        return f"10.78.0.{n}"

    def pids(self, n):
        said = subprocess.run(["ip", "netns", "pids", self.names[n - 1]], capture_output=True, text=True, check=False)
        return [int(pid) for pid in said.stdout.split()]

    def kill(self, n):
        """Stops all processes first, so that none reports or restarts another."""
        pids = self.pids(n)
        for number in (signal.SIGSTOP, signal.SIGKILL):
            for pid in pids:
                with suppress(ProcessLookupError):
                    os.kill(pid, number)

    def remove(self):
        for n, name in enumerate(self.names, 1):
            self.kill(n)
            ip("netns", "del", name)
        ip("netns", "del", self.switch)


class Cluster:
    """Three machines that have only sshd, and a laptop."""

    def __init__(self, folder: Path, hosts: Hosts) -> None:
        self.folder = folder
        self.hosts = hosts
        for key in ("host", "user"):
            self.run(LAPTOP, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key)
        (folder / "known_hosts").write_text(f"* {(folder / 'host.pub').read_text()}")
        (folder / "ssh_config").write_text(f"IdentityFile {folder}/user\nUserKnownHostsFile {folder}/known_hosts\n")
        (folder / "regrow.yaml").write_text(SPEC)
        shutil.copy(ROOT / "examples/web/server.py", folder)
        for n in NODES:
            self.run(n, "unshare", "--uts", "bash", ROOT / "tests/cluster/boot.sh", folder / f"m{n}", f"n{n}")
            until("sshd listens", (folder / f"m{n}/sshd.pid").exists)

    def run(self, n: int, *words: object) -> str:
        environment = {"PATH": "/usr/sbin:/usr/bin", "HOME": str(self.folder)}
        command = ["ip", "netns", "exec", self.hosts.names[n - 1], *map(str, words)]
        done = subprocess.run(command, cwd=self.folder, env=environment, input="", capture_output=True, text=True, check=False)
        if done.returncode:
            raise SystemExit(f"{' '.join(command)}: {done.stderr}")
        return done.stdout

    def set_up(self) -> None:
        self.run(LAPTOP, REGROW, "node", "add", "--ssh-config", "ssh_config", *(f"root@{Hosts.address(n)}" for n in NODES))
        self.run(LAPTOP, REGROW, "apply", "--wait", f"{WAIT_S}s")
        time.sleep(SETTLE_S)

    def store_leader(self) -> int:
        status = self.run(LAPTOP, "ssh", "-F", "ssh_config", f"root@{Hosts.address(1)}", "regrow store status --json")
        leader = next(member for member in json.loads(status)["members"] if member["leader"])
        return next(n for n in NODES if f"//{Hosts.address(n)}:" in leader["endpoint"])

    def admin_socket(self, n: int) -> Path:
        pid = self.run(n, "ss", "-Hltnp", "sport = 443").split("pid=")[1].split(",")[0]
        return Path(f"/proc/{pid}/cwd/run/admin")


def rotation(admin: Path) -> list[str]:
    """The addresses that HAProxy sends requests to, by its own word."""
    def ask() -> str:
        # It does not answer during a reload.
        with suppress(OSError), socket.socket(socket.AF_UNIX) as connection:
            connection.settimeout(2)
            connection.connect(str(admin))
            connection.sendall(b"show servers state\n")
            return connection.makefile().read()
        return ""

    # be_id be_name srv_id srv_name srv_addr srv_op_state srv_admin_state …
    rows = map(str.split, until("HAProxy answers", ask).splitlines())
    servers = [row for row in rows if len(row) > 6 and row[1] in ("web", "route:web")]
    # A route also has servers that lead back into HAProxy.
    return [row[4] for row in servers if row[4] in map(Hosts.address, NODES) and row[5] != "0" and row[6] == "0"]


def kill(hosts: Hosts, victim: int, admin: Path) -> tuple[float, float]:
    """The milliseconds until the host is out of rotation, and until three instances are in it again."""
    address = Hosts.address(victim)
    until("it is in rotation", lambda: address in rotation(admin) and len(rotation(admin)) == 3)
    start = time.monotonic()
    hosts.kill(victim)
    until("it is in rotation no more", lambda: address not in rotation(admin), 0.005)
    out = time.monotonic()
    until("three are in rotation", lambda: len(rotation(admin)) == 3)
    return (out - start) * 1000, (time.monotonic() - start) * 1000


def measure_nomad() -> list[tuple[float, float]]:
    """Its server is on the fourth host. The second and the third are killed in turn."""
    with ExitStack() as stack:
        folder, hosts = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="regrow-bench-"))), Hosts(4)
        stack.callback(hosts.remove)
        server, admin = Hosts.address(4), folder / "admin"
        for n in (4, 1, 2, 3):
            # `ip netns exec` would hide the cgroups.
            within = ["nsenter", f"--net=/run/netns/{hosts.names[n - 1]}", "unshare", "--mount"]
            subprocess.Popen([*within, *nomad.agent(folder, f"n{n}", Hosts.address(n), [server])], stdout=subprocess.DEVNULL)
        nodes = [*within, nomad.NOMAD, "node", "status", f"-address=http://{server}:4646"]
        until("three nodes", lambda: subprocess.run(nodes, capture_output=True, check=False).stdout.count(b"ready") == 3, 1)
        instances = nomad.web(3, ["python3", ROOT / "examples/web/server.py"], {"Type": "http", "Path": "/"})
        nomad.submit([instances, nomad.proxy(admin)], server, within)
        # Its deployment should have ended.
        time.sleep(20)
        return [kill(hosts, victim, admin) for victim in (2, 3)]


def measure(kills_leader: bool) -> tuple[float, float]:
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="regrow-bench-")))
        folder.chmod(0o755)
        hosts = Hosts(LAPTOP)
        stack.callback(hosts.remove)
        cluster = Cluster(folder, hosts)
        cluster.set_up()
        leader = cluster.store_leader()
        observer, follower = random.sample([n for n in NODES if n != leader], 2)
        return kill(hosts, leader if kills_leader else follower, cluster.admin_socket(observer))


def section(quick):
    """The section of RESULTS.md."""
    runs = range(1 if quick else RUNS)
    out, again = zip(*(measure(kills_leader=False) for _ in runs))
    leader_out, leader_again = zip(*(measure(kills_leader=True) for _ in runs))
    their_out, their_again = zip(*measure_nomad())
    table = PeerTable("SIGKILL of all of a node", "Nomad")
    table.compare("a follower of the store → HAProxy on another sends it nothing more, ms", "{:,.0f}", out, their_out, 2000)
    table.compare("a follower of the store → its slot is in rotation again elsewhere, ms", "{:,.0f}", again, their_again, 4000)
    table.row("the store's leader → HAProxy on another sends it nothing more, ms", spread(leader_out, "{:,.0f}"), "", "", "", "")
    table.row("the store's leader → its slot is in rotation again elsewhere, ms", spread(leader_again, "{:,.0f}"), "", "", "", "")
    return f"{nomad.release()}. Both have their default heartbeats.\n\n{table}"
