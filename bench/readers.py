"""Restarts of an instance while a reader sends the most expensive requests, beside restarts without them, and beside Nomad."""

import json
import os
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

import nomad
import trial
from cluster import REGROW, ROOT, free_port, get, until
from figures import Table, quantile
from trial import Figures

TITLE = "Expensive requests"

# A reader on another machine takes none of this one's processor time.
WHEN_IDLE = ["chrt", "--idle", "0"]
# `victim` tells its pid through a pipe, so that nothing polls.
SPEC = """
cluster: shop
groups:
  talker: {command: [sh, -c, 'seq -f "line %0300g" 150000; exec sleep 3000']}
  victim:
    command: [sh, -c, 'echo $$$$ > started; exec sleep 3000']
    user: root
    backoff: {first: 1ms, max: 1ms, reset: 1ms}
    update: {rollback: false}
"""


def restarts(pipe: Path, pid: int, count: int) -> tuple[int, list[float]]:
    """The last pid, and the milliseconds from each SIGKILL to the start of the next process."""
    times = []
    for _ in range(count):
        time.sleep(0.3)
        start = time.monotonic()
        os.kill(pid, signal.SIGKILL)
        pid = int(pipe.read_text())
        times.append((time.monotonic() - start) * 1000)
    return pid, times


def under_loads(pipe: Path, pid: int, count: int, start_reader: Callable[[], object]) -> Figures:
    """The reader is left running."""
    times = {}
    pid, times["none"] = restarts(pipe, pid, count)
    loads = [subprocess.Popen([sys.executable, "-c", "while True: pass"]) for _ in range(os.cpu_count() or 1)]
    try:
        pid, times["other programs keep all cores busy"] = restarts(pipe, pid, count)
    finally:
        for load in loads:
            load.kill()
    start_reader()
    pid, times["the reader"] = restarts(pipe, pid, count)
    return times


def measure(folder: Path, count: int) -> tuple[Figures, int]:
    """The times under each load, and the agent's peak memory in MB."""
    http, etcd = (f"127.0.0.1:{free_port()}" for _ in range(2))
    env = dict(os.environ, REGROW_DATA=str(folder / "data"), REGROW_GOSSIP="off", REGROW_RPC="off")

    def regrow(*words: str) -> str:
        return subprocess.run([REGROW, *words], cwd=folder, env=env, capture_output=True, text=True, check=False).stdout

    pipe = folder / "started"
    os.mkfifo(pipe)
    (folder / "regrow.yaml").write_text(SPEC)
    regrow("init", "--node", "n1", "--address", "127.0.0.1")
    words = ["up", "--node", "n1", "--http", http, "--etcd", etcd]
    agent = subprocess.Popen([REGROW, *words], cwd=folder, env=env, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    readers: list[subprocess.Popen[bytes]] = []

    def start_reader() -> None:
        command = [*WHEN_IDLE, sys.executable, str(ROOT / "tests/python/expensive.py"), http, etcd, "data/keys/ca.pem", "stop"]
        readers.append(subprocess.Popen(command, cwd=folder, env=env, stdout=subprocess.PIPE))
        assert readers[0].stdout and readers[0].stdout.readline() == b"begun\n"

    try:
        pid = int(pipe.read_text())
        until("the output is there", lambda: "150000" in regrow("logs", "talker", "--tail", "1"))
        env["TOKEN"] = regrow("token", "create", "reader", "--role", "reader").strip()
        times = under_loads(pipe, pid, count, start_reader)
        (folder / "stop").touch()
        readers[0].wait()
        status = Path(f"/proc/{agent.pid}/status").read_text()
        return times, int(status.split("VmHWM:")[1].split()[0]) * 1024 // 1_000_000
    finally:
        for reader in readers:
            reader.kill()
        agent.send_signal(signal.SIGINT)
        agent.wait()


def measure_nomad(count: int) -> Figures:
    """Its reader has four clients each for parsing a large job, planning one, and the metrics. They end with the trial."""
    pipe = Path("started").resolve()
    os.mkfifo(pipe)
    Path("victim").write_text(f"echo $$ > {pipe}; exec sleep 3000")
    groups = "".join(f'group "g{n}" {{\ntask "t" {{\ndriver = "raw_exec"\n}}\n}}\n' for n in range(2000))
    Path("parse").write_text(json.dumps({"JobHCL": f'job "large" {{\n{groups}}}'}))
    Path("plan").write_text(json.dumps({"Job": {"ID": "large", "TaskGroups": [nomad.pretended(f"g{n}", 5) for n in range(200)]}, "Diff": True}))
    clients: list[subprocess.Popen[bytes]] = []

    def start_reader() -> None:
        for flags, path in ((["-d@parse"], "jobs/parse"), (["-d@plan"], "job/large/plan"), ([], "metrics")):
            curl = ["curl", "-fs", "--fail-early", "--noproxy", "*", *flags, f"http://127.0.0.1:4646/v1/{path}?repeat=[1-1000000]"]
            clients.extend(subprocess.Popen([*WHEN_IDLE, *curl], stdout=subprocess.DEVNULL) for _ in range(4))
        time.sleep(2)

    nomad.prepare()
    with nomad.node([nomad.group("victim", 1, ["sh", Path("victim").resolve()]) | {"RestartPolicy": nomad.restarts(1)}]):
        until("it is placed", lambda: b"victim" in get(4646, "/v1/allocations"))
        times = under_loads(pipe, int(pipe.read_text()), count, start_reader)
        if any(client.poll() is not None for client in clients):
            raise SystemExit("Nomad has refused a request of the reader")
        return times


def section(quick: bool) -> str:
    count, their_count = (10, 3) if quick else (100, 20)
    with tempfile.TemporaryDirectory(prefix="regrow-bench-") as folder:
        Path(folder).chmod(0o755)
        times, peak = measure(Path(folder), count)
    theirs = trial.run(measure_nomad, their_count)
    table = Table("SIGKILL → the next process runs, ms; load", "Regrow's median", "its p99", "Nomad's median", "ratio")
    for load, found in times.items():
        median, base = statistics.median(found), statistics.median(theirs[load])
        table.row(load, f"{median:.1f}", f"{quantile(found, 0.99):.1f}", f"{base:,.0f}", f"{median / base:.3f}")
    return f"{nomad.release()}. {count} kills under each load, {their_count} for Nomad. Regrow's agent took up to {peak} MB.\n\n{table}\n"
