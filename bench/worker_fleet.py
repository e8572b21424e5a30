"""Three control nodes on etcd, with keys, and their workers: real agents, or simulated ones."""

import json
import os
import signal
import subprocess
from abc import abstractmethod
from contextlib import ExitStack
from typing import Any

from cluster import REGROW, until
from hosts import CONTROL, Hosts

URLS = ",".join(f"https://{address}:8500" for address in CONTROL.values())


class Fleet(Hosts):
    def __init__(self, stack: ExitStack, size: int) -> None:
        super().__init__(stack, size)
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

    def sign(self, name: str, address: str, folder: str, *flags: str) -> None:
        (self.folder / folder).parent.mkdir(exist_ok=True)
        self.regrow("key", "node", name, "--address", address, "--out", folder, *flags)

    def start(self, name: str, address: str, *flags: str) -> None:
        # HAProxy's files in /dev/shm end with the host.
        words = self.within(name, "sh", "-c", 'mount -t tmpfs tmpfs /dev/shm && exec "$@"', "sh", REGROW, "agent", "--data", name,
                            "--node", name, "--address", address, "--http", "0.0.0.0:8500", *flags)
        with open(self.folder / f"{name}.log", "ab") as log:
            self.agents[name] = subprocess.Popen(words, cwd=self.folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log)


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
        # By chance, the leader of a small fleet may get no worker. So the first one knows only the leader, until it is connected.
        urls = {"w0": f"https://{CONTROL[self.leader()]}:8500"}
        for name, address in self.workers.items():
            self.add_host(name, address)
            self.sign(name, address, f"{name}/keys", "--worker")
            self.start(name, address, "--control", urls.get(name, URLS), "--tag", "role=worker")

    def healthy(self) -> int:
        return sum(group["healthy"] for group in self.status()["groups"])

    def crash(self, worker: str) -> None:
        os.kill(min(self.pids_of(worker, "sleep")), signal.SIGKILL)

    def received(self) -> dict[str, int]:
        return self.received_from(8500)
