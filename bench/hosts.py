"""The hosts of a fleet: three that decide, and their workers. Each is a network namespace."""

import os
import re
import signal
import subprocess
import tempfile
from abc import ABC, abstractmethod
from contextlib import ExitStack, suppress
from pathlib import Path

CONTROL = {f"c{n}": f"10.78.0.{n}" for n in (1, 2, 3)}


class Lan:
    """The control nodes on a switch. All that it starts ends with `stack`."""

    def __init__(self, stack: ExitStack) -> None:
        self.stack = stack
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="regrow-bench-")))
        # Groups run as an unprivileged user.
        self.folder.chmod(0o755)
        self.agents: dict[str, subprocess.Popen[bytes]] = {}
        self.add_namespace("hub")
        self.ip("hub", "link add lan type bridge", "addr add 10.78.0.100/16 dev lan", "link set lan up")
        # The bridge stands for a switch. Where Docker has loaded its packet filter, that would run on the senders' time.
        self.run("hub", "sysctl", "--ignore", "net.bridge.bridge-nf-call-iptables=0")
        for name, address in CONTROL.items():
            self.add_host(name, address)

    def within(self, host: str, *words: object) -> list[str]:
        return ["ip", "netns", "exec", namespace(host), *map(str, words)]

    def run(self, host: str, *words: object, check: bool = True) -> str:
        done = subprocess.run(self.within(host, *words), cwd=self.folder, capture_output=True, text=True, check=False)
        if check and done.returncode:
            raise SystemExit(f"{words} on {host}: {done.stderr}")
        return done.stdout

    def pids(self, host: str) -> list[int]:
        return [int(pid) for pid in subprocess.check_output(["ip", "netns", "pids", namespace(host)]).split()]

    def pids_of(self, host: str, program: str) -> list[int]:
        found = []
        for pid in self.pids(host):
            # A process may end meanwhile.
            with suppress(FileNotFoundError, ProcessLookupError):
                found += [pid] if Path(f"/proc/{pid}/comm").read_text() == f"{program}\n" else []
        return found

    def kill(self, host: str) -> None:
        while pids := self.pids(host):
            for pid in pids:
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
        if host in self.agents:
            self.agents[host].wait()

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


class Hosts(Lan, ABC):
    """The same with workers."""

    def __init__(self, stack: ExitStack, size: int) -> None:
        super().__init__(stack)
        self.workers = {f"w{n}": f"10.78.{1 + n // 250}.{1 + n % 250}" for n in range(size)}
        # The control node that gets the commands.
        self.asked = "c1"

    @abstractmethod
    def healthy(self) -> int:
        """The number of healthy instances."""

    @abstractmethod
    def crash(self, worker: str) -> None:
        """Ends one of its instances."""

    @abstractmethod
    def received(self) -> dict[str, int]:
        """The bytes that each worker has got."""

    def received_from(self, port: int) -> dict[str, int]:
        """The bytes that each worker has got on its connections to a port."""
        sockets = {name: self.run(name, "ss", "-Htin", f"dport = {port}") for name in self.workers}
        return {name: sum(map(int, re.findall(r"bytes_received:(\d+)", text))) for name, text in sockets.items()}


def namespace(host: str) -> str:
    return f"{host}-bench-{os.getpid()}"
