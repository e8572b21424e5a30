"""A PostgreSQL from `databases` beside Patroni and HAProxy set up by hand: throughput, and the pauses of a writer. Needs root."""

import json
import os
import re
import signal
import statistics
import subprocess
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import suppress
from itertools import pairwise
from pathlib import Path

import trial
from builds import EXTRAS, MIRROR, WHEELS, shell, start, start_mirror
from cluster import REGROW, ROOT
from figures import PeerTable, spread
from proc import memory_mb
from trial import Figures

TITLE = "PostgreSQL"
POSTGRES = EXTRAS / "postgres-18/bin"
PATRONI = EXTRAS / "patroni/bin"
# It has the store, the proxy and the clients.
CLIENT = 1
MEMBERS = [2, 3, 4]
WAIT_MAX_S = 300
DRAIN_PAUSE_MAX_S = 5
THROUGHPUT_RATIO_MIN = 0.95
# The timers are those of the example that Patroni ships.
HAPROXY = """defaults
    mode tcp
    timeout connect 4s
    timeout check 5s
    timeout client 30m
    timeout server 30m
listen postgres
    bind 127.0.0.1:5000
    option httpchk
    default-server inter 3s fall 3 rise 2 on-marked-down shutdown-sessions
"""


def address(host: int) -> str:
    return f"10.78.0.{host}"


def on(host: int, *command: str | Path) -> list[str | Path]:
    return ["ip", "netns", "exec", f"n{host}", *command]


def output(*command: str | Path) -> str:
    return subprocess.check_output(command, text=True, stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL).strip()


def wait_for(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + WAIT_MAX_S
    while time.monotonic() < deadline:
        with suppress(subprocess.CalledProcessError):
            if condition():
                return
        time.sleep(1)
    raise SystemExit(f"not within {WAIT_MAX_S} s: {what}")


def pids(host: int) -> list[int]:
    return [int(pid) for pid in output("ip", "netns", "pids", f"n{host}").split()]


class Cluster(ABC):
    url: str

    def __init__(self) -> None:
        Path().chmod(0o755)
        shell("mount -t tmpfs none /run; mount -t tmpfs none /dev/shm")
        shell("ip link add lan up type bridge; ip address add 10.78.0.254/24 dev lan")
        for host in [CLIENT, *MEMBERS]:
            node = f"n{host}"
            shell(f"ip netns add {node}; ip link add {node} up master lan type veth peer eth0 netns {node}")
            shell(f"ip -n {node} address add {address(host)}/24 dev eth0; ip -n {node} link set eth0 up; ip -n {node} link set lo up")

    @abstractmethod
    def boot(self, host: int) -> None:
        """Starts the programs of a host."""

    @abstractmethod
    def drain(self, host: int) -> None:
        """Moves the primary away from a host, as before its maintenance."""

    def sql(self, statement: str) -> str:
        return output(*on(CLIENT, "timeout", "10", POSTGRES / "psql", "-qAt", self.url, "-c", statement))

    def primary(self) -> int:
        return int(self.sql("select host(inet_server_addr())").split(".")[-1])

    def wait_until_whole(self) -> None:
        has_quorum = re.compile(r"ANY 1 \(.*,.*\)").match
        wait_for("both replicas count for the quorum", lambda: has_quorum(self.sql("show synchronous_standby_names")))

    def cut_power(self, host: int) -> None:
        shell(f"ip link set n{host} down")
        while running := pids(host):
            for pid in running:
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)

    def restore_power(self, host: int) -> None:
        shell(f"ip link set n{host} up")
        self.boot(host)


class ByRegrow(Cluster):
    def __init__(self) -> None:
        super().__init__()
        os.environ["REGROW_DATA"] = "n1"
        shell(f"mkdir shop n1-apps n1-files n2-files n3-files n4-files; '{REGROW}' secret new-key master.key")
        for host in [CLIENT, *MEMBERS]:
            self.boot(host)
        start_mirror("database-channel", WHEELS)
        Path("regrow.yaml").write_text(json.dumps({"cluster": "bench", "runtimes": {"mirror": f"{MIRROR}/conda"}}))
        web = {"command": ["sleep", "infinity"], "placement": {"nodes": [f"n{CLIENT}"]}}
        database = {"engine": "postgres", "nodes": [f"n{host}" for host in MEMBERS]}
        Path("shop/regrow.yaml").write_text(json.dumps({"app": "shop", "groups": {"web": web}, "databases": {"db": database}}))
        shell(f"'{REGROW}' apply; '{REGROW}' deploy -C shop")
        self.url = output(REGROW, "shell", "--app", "shop", "web", "--", "printenv", "DATABASE_URL")

    def boot(self, host: int) -> None:
        node, own, first = f"n{host}", address(host), address(CLIENT)
        store = ["--etcd", f"{own}:2379"] if host == CLIENT else ["--store", f"http://{first}:2379", "--join", first]
        agent: list[str | Path] = [REGROW, "agent", "--node", node, "--data", node, "--insecure", "--address", own]
        flags = ["--http", f"{own}:8500", "--gossip", f"{own}:7946", "--master-key", os.path.abspath("master.key"), *store]
        start(*on(host, "sh", "-c", 'mount --bind "$0-files" n1-apps && exec "$@"', node, *agent, *flags))
        wait_for("the agent responds", lambda: output(REGROW, "node", "ls", "--data", node))

    def drain(self, host: int) -> None:
        shell(f"'{REGROW}' node drain n{host} --wait 3m; '{REGROW}' node ready n{host}")


class ByHand(Cluster):
    """With the same durability, and otherwise with defaults. Only a client that asks for TLS gets it."""

    def __init__(self) -> None:
        super().__init__()
        store = f"http://{address(CLIENT)}:2379"
        start(*on(CLIENT, "etcd", "--listen-client-urls", store, "--advertise-client-urls", store))
        servers = "".join(f"    server n{host} {address(host)}:5432 check port 8008\n" for host in MEMBERS)
        Path("haproxy.cfg").write_text(HAPROXY + servers)
        start(*on(CLIENT, "haproxy", "-f", "haproxy.cfg"))
        shell("install -d -o postgres members")
        shell("openssl req -x509 -newkey rsa -noenc -subj /CN=bench -keyout members/tls.pem -out members/tls.pem 2>/dev/null")
        shell("chown postgres members/tls.pem")
        for host in MEMBERS:
            Path(f"n{host}.yml").write_text(json.dumps(self.config(host)))
            self.boot(host)
        self.url = "postgresql://postgres:bench@127.0.0.1:5000/postgres"

    @staticmethod
    def config(host: int) -> dict[str, object]:
        folder = Path("members").resolve()
        api, server = f"{address(host)}:8008", f"{address(host)}:5432"
        replication = {"username": "replica", "password": "bench", "sslmode": "disable"}
        logins = {"superuser": {"username": "postgres", "password": "bench"}, "replication": replication}
        tls = {"ssl": "on", "ssl_cert_file": f"{folder}/tls.pem", "ssl_key_file": f"{folder}/tls.pem"}
        shared = {"synchronous_mode": "quorum", "synchronous_mode_strict": True, "postgresql": {"use_pg_rewind": True}}
        return {
            "name": f"n{host}",
            "scope": "bench",
            "etcd3": {"host": f"{address(CLIENT)}:2379"},
            "restapi": {"listen": api, "connect_address": api},
            "bootstrap": {"dcs": shared, "initdb": ["data-checksums"]},
            "postgresql": {
                "listen": server,
                "connect_address": server,
                "bin_dir": str(POSTGRES),
                "data_dir": f"{folder}/n{host}",
                "pgpass": f"{folder}/n{host}.pgpass",
                "authentication": logins,
                "pg_hba": ["host all all all scram-sha-256", "host replication all all scram-sha-256"],
                "parameters": {"unix_socket_directories": "", **tls},
            },
        }

    def boot(self, host: int) -> None:
        start(*on(host, "setpriv", "--reuid", "postgres", "--regid", "postgres", "--clear-groups", PATRONI / "patroni", f"n{host}.yml"))

    def drain(self, host: int) -> None:
        output(*on(CLIENT, PATRONI / "patronictl", "-c", f"n{host}.yml", "switchover", "--force"))


def throughput(cluster: Cluster, seconds: int, ssl_mode: str) -> float:
    printed = output(*on(CLIENT, POSTGRES / "pgbench", "-c", "8", "-j", "2", "-T", str(seconds), f"{cluster.url}?sslmode={ssl_mode}"))
    return float(printed.split("tps = ")[1].split()[0])


def pause_of(cluster: Cluster, disturb: Callable[[int], None]) -> tuple[int, float]:
    """The host of the primary that was disturbed, and the longest time between two acknowledged commits."""
    cluster.wait_until_whole()
    host = cluster.primary()
    log = Path("writer.log")

    def commits() -> list[list[str]]:
        return [line.split() for line in log.read_text().split("\n")[:-1]]

    with log.open("w") as file:
        command = on(CLIENT, PATRONI / "python", ROOT / "tests/databases/writer.py")
        writer = subprocess.Popen(command, stdout=file, env=os.environ | {"URL": cluster.url})
    wait_for("the writer writes", commits)
    disturb(host)
    wait_for("another primary acknowledges", lambda: sum(server != address(host) for _, _, server, *_ in commits()) > 100)
    writer.kill()
    return host, max(later - earlier for earlier, later in pairwise(float(commit[-1]) for commit in commits()))


def measure(is_regrow: bool, rounds: int, seconds: int) -> Figures:
    cluster = ByRegrow() if is_regrow else ByHand()
    cluster.wait_until_whole()
    cluster.sql("create table commits (id uuid primary key)")
    output(*on(CLIENT, POSTGRES / "pgbench", "-i", "-s", "10", cluster.url))
    figures: Figures = {"require": [], "disable": [], "drain": [], "power": []}
    for _ in range(rounds):
        for ssl_mode in ["require", "disable"]:
            figures[ssl_mode].append(throughput(cluster, seconds, ssl_mode))
    figures["memory"] = [memory_of(host) for host in MEMBERS]
    for _ in range(rounds):
        figures["drain"].append(pause_of(cluster, cluster.drain)[1])
        host, pause = pause_of(cluster, cluster.cut_power)
        figures["power"].append(pause)
        cluster.restore_power(host)
    return figures


def memory_of(host: int) -> float:
    total = 0.0
    for pid in pids(host):
        with suppress(OSError):
            total += memory_mb(pid, "Pss")
    return total


def section(quick: bool) -> str:
    sizes = (1, 5) if quick else (3, 15)
    ours = trial.run(measure, True, *sizes)
    theirs = trial.run(measure, False, *sizes)
    table = PeerTable("three instances", "by hand")
    comparisons = [
        ("pgbench by default, where only Regrow has TLS, transactions/s", ours["require"], theirs["disable"]),
        ("both with TLS", ours["require"], theirs["require"]),
        ("both without", ours["disable"], theirs["disable"]),
    ]
    for label, our_rates, their_rates in comparisons:
        ratio = statistics.median(our_rates) / statistics.median(their_rates)
        cells = [spread(rates, "{:.0f}") for rates in (our_rates, their_rates)]
        table.row(label, *cells, f"{ratio:.2f}", f"ratio ≥ {THROUGHPUT_RATIO_MIN}", ratio >= THROUGHPUT_RATIO_MIN)
    table.compare("pause after a power cut, s", "{:.1f}", ours["power"], theirs["power"], round(statistics.median(theirs["power"]), 1))
    table.compare("pause of a drain, s", "{:.1f}", ours["drain"], theirs["drain"], DRAIN_PAUSE_MAX_S, is_for_all=True)
    table.compare("memory of a node after pgbench, MB", "{:.0f}", ours["memory"], theirs["memory"])
    return f"{output(POSTGRES / 'postgres', '--version')}.\n\n{table}"
