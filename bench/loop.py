"""One node beside Nomad: deaths of instances under load, an idle agent, a scrape, and the start."""

import json
import os
import random
import signal
import subprocess
import time
from collections.abc import Callable
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

import nomad
import proc
import trial
from cluster import ROOT, Cluster, get, in_rotation, until, web
from figures import PeerTable, version
from trial import Figures

TITLE = "One node, beside Nomad"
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


def kills(admin: Path, script: str, count: int, leaves: bool = True, is_loaded: bool = True) -> Figures:
    """`leaves`: a killed instance is always taken out of rotation."""
    def is_listed(name: str) -> Any:
        # `None` during a reload.
        with suppress(OSError):
            return in_rotation(admin, name)

    figures: Figures = {"out": [], "back": []}
    until("HAProxy answers", lambda: len(proc.with_argument(script)) == 3 and get(8080, "/"))
    if is_loaded:
        # It ends with the trial.
        subprocess.Popen(["wrk", "-t1", "-c4", "-d10m", "http://127.0.0.1:8080/"], stdout=subprocess.DEVNULL)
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


def nomad_kills(count: int, restart_ms: int, routes: int = 1, is_loaded: bool = True) -> Figures:
    """A task that restarts at once may never leave the rotation, so each figure needs its own delay."""
    nomad.prepare()
    admin, script, leaves = Path("admin").resolve(), str(ROOT / "examples/template/server.py"), restart_ms > 1
    with nomad.node([nomad.web(3, ["python3", script], {"Type": "http", "Path": "/"}, restart_ms), nomad.proxy(admin, routes)]):
        key = "out" if leaves else "back"
        return {key: kills(admin, script, count, leaves, is_loaded)[key]}


def regrow_rest(size: int) -> Figures:
    spec = {"cluster": "idle", "groups": {"web": {"size": size, "command": LISTENER, "check": {"tcp": True, "interval": "1s"}}}}
    with closing(Cluster(json.dumps(spec), flags=["--http", "127.0.0.1:8500"])) as cluster:
        return rest(cluster.agent.pid, size, ["shim"], lambda: get(8500, "/metrics"))


def nomad_rest(size: int) -> Figures:
    nomad.prepare()
    with nomad.node([nomad.web(size, LISTENER, {"Type": "tcp"})]) as agent:
        return rest(agent, size, ["executor", "logmon"], lambda: get(4646, "/v1/metrics?format=prometheus"))


def first_start(is_ours: bool) -> Figures:
    if not is_ours:
        nomad.prepare()
    mark, start = Path("started").resolve(), time.monotonic()
    command = ["sh", "-c", f">{mark}; exec sleep 600"]
    spec = json.dumps({"cluster": "first", "groups": {"first": {"command": command, "user": "root"}}})
    with closing(Cluster(spec)) if is_ours else nomad.node([nomad.group("first", 1, command)]):
        until("it runs", mark.exists, 0.002)
        return {"start": [(time.monotonic() - start) * 1000]}


def add(figures: Figures, measure: Callable[..., Figures], *numbers: int) -> None:
    for key, values in trial.run(measure, *numbers).items():
        figures.setdefault(key, []).extend(values)


def section(quick: bool) -> str:
    count, size, starts = (3, 10, 1) if quick else (15, 100, 3)
    ours: Figures = {}
    theirs: Figures = {}
    add(ours, regrow_kills, count)
    add(theirs, nomad_kills, count, 1000)
    add(theirs, nomad_kills, count, 1)
    add(ours, regrow_rest, size)
    add(theirs, nomad_rest, size)
    for _ in range(starts):
        add(ours, first_start, True)
        add(theirs, first_start, False)
    table = PeerTable(f"{count} kills; {size} instances at rest", "Nomad")
    for key, (label, form, limit) in ROWS.items():
        table.compare(label, form, ours[key], theirs[key], limit)
    return f"{nomad.release()}, HAProxy {version('haproxy', '-v').split()[2]}.\n\n{table}"
