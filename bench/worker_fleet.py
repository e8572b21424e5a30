"""Three control nodes on etcd, with keys, and their workers: real agents, or simulated ones. Each host is a network namespace."""

import json
import os
import re
import signal
import subprocess
import tempfile
from abc import ABC, abstractmethod
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

from cluster import REGROW, until

CONTROL = {f"c{n}": f"10.78.0.{n}" for n in (1, 2, 3)}
URLS = ",".join(f"https://{address}:8500" for address in CONTROL.values())


class Fleet(ABC):
    """All that it starts ends with `stack`."""

    def __init__(self, stack: ExitStack, size: int) -> None:
        self.stack = stack
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="regrow-bench-")))
        self.workers = {f"w{n}": f"10.78.{1 + n // 250}.{1 + n % 250}" for n in range(size)}
        self.agents: dict[str, subprocess.Popen[bytes]] = {}
        # The control node that gets the commands.
        self.asked = "c1"
        self.add_namespace("hub")
        self.ip("hub", "link add lan type bridge", "addr add 10.78.0.100/16 dev lan", "link set lan up")
        # The bridge stands for a switch. Where Docker has loaded its packet filter, that would run on the senders' time.
        self.run("hub", "sysctl", "--ignore", "net.bridge.bridge-nf-call-iptables=0")
        for name, address in CONTROL.items():
            self.add_host(name, address)
        self.regrow("secret", "new-key", "master.key")
        self.regrow("init", "--node", "c1", "--address", CONTROL["c1"])
        for name, address in CONTROL.items():
            if name != "c1":
                self.sign(name, address, f"{name}/keys")
            store = ["--etcd", "0.0.0.0:2379"] if name == "c1" else ["--store", f"https://{CONTROL['c1']}:2379"]
            self.start(name, address, "--gossip", "0.0.0.0:7946", "--master-key", str(self.folder / "master.key"), *store)
            until(f"{name} runs", lambda: name in self.regrow("node", "ls", check=False), 0.2)
        self.regrow("store", "replicate")
        self.start_workers()
        until("all workers are there", lambda: len(self.sessions()) == size, 1)

    @abstractmethod
    def start_workers(self) -> None: ...

    @abstractmethod
    def healthy(self) -> int:
        """The number of healthy instances."""

    @abstractmethod
    def crash(self, worker: str) -> None:
        """Ends one of its instances."""

    @abstractmethod
    def received(self) -> dict[str, int]:
        """The bytes that each worker has got."""

    def within(self, host: str, *words: object) -> list[str]:
        return ["ip", "netns", "exec", namespace(host), *map(str, words)]

    def run(self, host: str, *words: object, check: bool = True) -> str:
        done = subprocess.run(self.within(host, *words), cwd=self.folder, capture_output=True, text=True, check=False)
        if check and done.returncode:
            raise SystemExit(f"{words} on {host}: {done.stderr}")
        return done.stdout

    def regrow(self, *words: str, check: bool = True) -> str:
        return self.run(self.asked, REGROW, "--data", self.asked, *words, check=check)

    def status(self) -> Any:
        return json.loads(self.regrow("status", "--json"))

    def leader(self) -> str:
        return str(json.loads(self.regrow("kv", "get", "/regrow/leader"))["node"])

    def sessions(self) -> dict[str, tuple[str, int]]:
        """The control node of each worker, and how often it has connected under its present lease."""
        keys = map(json.loads, self.regrow("kv", "get", "--prefix", "/regrow/observed/session/", "--json", check=False).splitlines())
        return {it["key"].split("/")[-1]: (json.loads(it["value"])["control"], it["version"]) for it in keys}

    def pids(self, host: str) -> list[int]:
        return [int(pid) for pid in subprocess.check_output(["ip", "netns", "pids", namespace(host)]).split()]

    def pids_of(self, host: str, program: str) -> list[int]:
        return [pid for pid in self.pids(host) if Path(f"/proc/{pid}/comm").read_text() == f"{program}\n"]

    def kill(self, host: str) -> None:
        while pids := self.pids(host):
            for pid in pids:
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
        if host in self.agents:
            self.agents[host].wait()

    def sign(self, name: str, address: str, folder: str, *flags: str) -> None:
        (self.folder / folder).parent.mkdir(exist_ok=True)
        self.regrow("key", "node", name, "--address", address, "--out", folder, *flags)

    def start(self, name: str, address: str, *flags: str) -> None:
        # HAProxy's files in /dev/shm end with the host.
        words = self.within(name, "sh", "-c", 'mount -t tmpfs tmpfs /dev/shm && exec "$@"', "sh", REGROW, "agent", "--data", name,
                            "--node", name, "--address", address, "--http", "0.0.0.0:8500", *flags)
        with open(self.folder / f"{name}.log", "ab") as log:
            self.agents[name] = subprocess.Popen(words, cwd=self.folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def add_host(self, name: str, address: str) -> None:
        self.add_namespace(name)
        self.ip("hub", f"link add {name} type veth peer name eth0 netns {namespace(name)}", f"link set {name} master lan up")
        self.ip(name, f"addr add {address}/16 dev eth0", "link set eth0 up")

    def add_namespace(self, name: str) -> None:
        subprocess.run(["ip", "netns", "add", namespace(name)], check=True)
        self.stack.callback(subprocess.run, ["ip", "netns", "del", namespace(name)], check=False)
        self.stack.callback(self.kill, name)
        self.ip(name, "link set lo up")

    def ip(self, host: str, *commands: str) -> None:
        subprocess.run(["ip", "-n", namespace(host), "-batch", "-"], input="\n".join(commands), text=True, check=True)


class Simulated(Fleet):
    """Workers of `simulated_workers.rs`. Their bytes are those of records, without heartbeats."""

    def start_workers(self) -> None:
        for name, address in self.workers.items():
            self.sign(name, address, f"keys/{name}", "--worker")
        # One thread stands for all their machines, so it must not wait for a core behind the control nodes.
        # With huge pages it takes less of their time.
        words = self.within("hub", "nice", "-n", "-15", "prlimit", "--nofile=4096", "env", "GLIBC_TUNABLES=glibc.malloc.hugetlb=1",
                            REGROW.with_name("simulated_workers"), URLS, "keys", *self.workers.values())
        self.program = self.stack.enter_context(
            subprocess.Popen(words, cwd=self.folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))

    def reports(self) -> Any:
        print("report", file=self.program.stdin, flush=True)
        assert self.program.stdout
        return json.loads(self.program.stdout.readline())

    def healthy(self) -> int:
        return sum(it["healthy"] for it in self.reports())

    def crash(self, worker: str) -> None:
        print("crash", worker[1:], file=self.program.stdin, flush=True)

    def received(self) -> dict[str, int]:
        return {name: it["bytes"] for name, it in zip(self.workers, self.reports())}


class Real(Fleet):
    """Agents. Their bytes are those of their connections to control nodes."""

    def start_workers(self) -> None:
        for name, address in self.workers.items():
            self.add_host(name, address)
            self.sign(name, address, f"{name}/keys", "--worker")
            self.start(name, address, "--control", URLS, "--tag", "role=worker")

    def healthy(self) -> int:
        return sum(group["healthy"] for group in self.status()["groups"])

    def crash(self, worker: str) -> None:
        os.kill(min(self.pids_of(worker, "sleep")), signal.SIGKILL)

    def received(self) -> dict[str, int]:
        sockets = {name: self.run(name, "ss", "-Htin", "dport = 8500") for name in self.workers}
        return {name: sum(map(int, re.findall(r"bytes_received:(\d+)", text))) for name, text in sockets.items()}


def namespace(host: str) -> str:
    return f"{host}-bench-{os.getpid()}"
