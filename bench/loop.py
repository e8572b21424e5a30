"""One node beside Nomad: deaths of instances under load, an idle agent, a scrape, and the start."""

import http.client
import json
import os
import random
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import Any

import nomad
import proc
from cluster import ROOT, Cluster, in_rotation, until, web
from figures import PeerTable, version

TITLE = "One node, beside Nomad"
Figures = dict[str, list[float]]
# The label of each figure, its form, and Regrow's limit.
ROWS = {
    "out": ("SIGKILL of an instance under load → HAProxy sends it nothing more, ms", "{:,.0f}", 100),
    "back": ("SIGKILL → the replacement answers and is in rotation, ms", "{:,.0f}", 1300),
    "memory": ("at rest: resident memory of the agent, MB", "{:.1f}", 40),
    "shim": ("at rest: own memory of the processes beside one instance, MB", "{:.2f}", 0.3),
    "cpu": ("at rest: processor of the agent, % of a core", "{:.2f}", 1),
    "scrape": ("a scrape of its metrics: processor of the agent, ms", "{:.1f}", 50),
    "start": ("start of the agent → its first instance runs, ms", "{:,.0f}", 200),
}
LISTENER = ["python3", "-S", "-E", "-c", """import os, socket
s = socket.create_server((os.environ['ADDRESS'], int(os.environ['PORT'])))
while True: s.accept()[0].close()"""]
SCRAPES = 50


@contextmanager
def nomad_node(groups: list[dict[str, Any]]) -> Iterator[int]:
    """Returns the agent's process id. Its tasks end with the namespace of the trial."""
    with open("nomad.log", "wb") as log, subprocess.Popen(nomad.agent(Path.cwd(), "n1"), stdout=log, stderr=log) as agent:
        try:
            nomad.submit(groups)
            yield agent.pid
        finally:
            agent.kill()


def prepare_nomad() -> None:
    """At its very first start, the client asks before the server has its keys, and then waits for half a minute."""
    with nomad_node([]):
        until("Nomad has keys", lambda: "initialized keyring" in Path("nomad.log").read_text())


def get(port: int, path: str) -> bytes:
    """Empty unless the answer is 200."""
    with suppress(OSError), closing(http.client.HTTPConnection("127.0.0.1", port, timeout=10)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.read() if response.status == 200 else b""
    return b""


def kills(admin: Path, script: str, count: int, leaves: bool = True) -> Figures:
    """`leaves`: a killed instance is always taken out of rotation."""
    def is_listed(name: str) -> Any:
        # `None` during a reload.
        with suppress(OSError):
            return in_rotation(admin, name)

    figures: Figures = {"out": [], "back": []}
    until("HAProxy answers", lambda: len(proc.with_argument(script)) == 3 and get(8080, "/"))
    load = subprocess.Popen(["wrk", "-t1", "-c4", "-d10m", "http://127.0.0.1:8080/"], stdout=subprocess.DEVNULL)
    for _ in range(count):
        time.sleep(1)
        pid = random.choice(proc.with_argument(script))
        environment = dict(it.split("=", 1) for it in Path(f"/proc/{pid}/environ").read_text().split("\0") if it)
        name, port = environment["INSTANCE"], int(environment["PORT"])
        until("in rotation", lambda: is_listed(name))
        start = time.monotonic()
        os.kill(pid, signal.SIGKILL)
        until("it is gone", lambda: is_listed(name) is False if leaves else not get(port, "/"), 0.001)
        figures["out"].append((time.monotonic() - start) * 1000)
        until("it is back", lambda: is_listed(name) and get(port, "/"), 0.002)
        figures["back"].append((time.monotonic() - start) * 1000)
    load.kill()
    return figures


def rest(agent: int, size: int, helpers: list[str], scrape: Callable[[], bytes]) -> Figures:
    """`helpers`: the subcommands of the processes beside the instances."""
    while (running := len(proc.with_argument(LISTENER[-1]))) < size:
        until("more instances run", lambda: len(proc.with_argument(LISTENER[-1])) > running, 0.5)
    time.sleep(size * 0.2)
    before, seconds = proc.thread_times_ns(agent), size * 0.3
    time.sleep(seconds)
    figures = {"cpu": [proc.cpu_ms_since(agent, before) / seconds / 10], "memory": [proc.memory_mb(agent)]}
    figures["shim"] = [sum(proc.memory_mb(pid, "Anonymous") for word in helpers for pid in proc.with_argument(word)) / size]
    before = proc.thread_times_ns(agent)
    if not all(scrape() for _ in range(SCRAPES)):
        raise SystemExit("the agent does not tell its metrics")
    return figures | {"scrape": [proc.cpu_ms_since(agent, before) / SCRAPES]}


def regrow_kills(count: int) -> Figures:
    with closing(web(8080, "23000-23019")) as cluster:
        cluster.until_healthy()
        return kills(cluster.folder / "run/haproxy.sock", "server.py", count)


def nomad_kills(count: int, restart_ms: int) -> Figures:
    """A task that restarts at once may never leave the rotation, so each figure needs its own delay."""
    prepare_nomad()
    admin, script, leaves = Path("admin").resolve(), str(ROOT / "examples/template/server.py"), restart_ms > 1
    with nomad_node([nomad.web(3, ["python3", script], {"Type": "http", "Path": "/"}, restart_ms), nomad.proxy(admin)]):
        key = "out" if leaves else "back"
        return {key: kills(admin, script, count, leaves)[key]}


def regrow_rest(size: int) -> Figures:
    spec = {"cluster": "idle", "groups": {"web": {"size": size, "command": LISTENER, "check": {"tcp": True, "interval": "1s"}}}}
    with closing(Cluster(json.dumps(spec), flags=["--http", "127.0.0.1:8500"])) as cluster:
        return rest(cluster.agent.pid, size, ["shim"], lambda: get(8500, "/metrics"))


def nomad_rest(size: int) -> Figures:
    prepare_nomad()
    with nomad_node([nomad.web(size, LISTENER, {"Type": "tcp"})]) as agent:
        return rest(agent, size, ["executor", "logmon"], lambda: get(4646, "/v1/metrics?format=prometheus"))


def first_start(is_ours: bool) -> Figures:
    if not is_ours:
        prepare_nomad()
    mark, start = Path("started").resolve(), time.monotonic()
    command = ["sh", "-c", f">{mark}; exec sleep 600"]
    spec = json.dumps({"cluster": "first", "groups": {"first": {"command": command}}})
    with closing(Cluster(spec)) if is_ours else nomad_node([nomad.group("first", 1, command)]):
        until("it runs", mark.exists, 0.002)
        return {"start": [(time.monotonic() - start) * 1000]}


def trial(figures: Figures, measure: Callable[..., Figures], *numbers: int) -> None:
    """Adds the figures of a function. It gets a folder, a network and processes of its own, which end with it."""
    with tempfile.TemporaryDirectory(prefix="regrow-bench-") as folder:
        command = ["unshare", "--net", "--pid", "--kill-child", "--mount-proc", "sh", "-c", 'ip link set lo up && "$@"; exit', "sh",
                   sys.executable, "-B", __file__, measure.__name__, json.dumps(numbers)]
        for key, values in json.loads(subprocess.check_output(command, cwd=folder)).items():
            figures.setdefault(key, []).extend(values)


def section(quick: bool) -> str:
    count, size, starts = (3, 10, 1) if quick else (15, 100, 3)
    ours: Figures = {}
    theirs: Figures = {}
    trial(ours, regrow_kills, count)
    trial(theirs, nomad_kills, count, 1000)
    trial(theirs, nomad_kills, count, 1)
    trial(ours, regrow_rest, size)
    trial(theirs, nomad_rest, size)
    for _ in range(starts):
        trial(ours, first_start, True)
        trial(theirs, first_start, False)
    table = PeerTable(f"{count} kills; {size} instances at rest", "Nomad")
    for key, (label, form, limit) in ROWS.items():
        table.compare(label, form, ours[key], theirs[key], limit)
    return f"{version(nomad.NOMAD, 'version')}, HAProxy {version('haproxy', '-v').split()[2]}.\n\n{table}"


if __name__ == "__main__":
    print(json.dumps(globals()[sys.argv[1]](*json.loads(sys.argv[2]))))
