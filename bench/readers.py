"""Restarts of an instance while a reader sends the most expensive requests, beside restarts without them."""

import os
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from cluster import REGROW, ROOT, free_port, until
from figures import Table, quantile

TITLE = "Expensive requests"

# `victim` tells its pid through a pipe, so that nothing polls.
SPEC = """
cluster: shop
groups:
  talker: {command: [sh, -c, 'seq -f "line %0300g" 150000; exec sleep 3000']}
  victim:
    command: [sh, -c, 'echo $$$$ > started; exec sleep 3000']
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


def measure(folder: Path, count: int) -> tuple[dict[str, list[float]], int]:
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
    loads: list[subprocess.Popen[bytes]] = []
    try:
        times, pid = {}, int(pipe.read_text())
        until("the output is there", lambda: "150000" in regrow("logs", "talker", "--tail", "1"))
        env["TOKEN"] = regrow("token", "create", "reader", "--role", "reader").strip()
        pid, times["none"] = restarts(pipe, pid, count)
        loads = [subprocess.Popen([sys.executable, "-c", "while True: pass"]) for _ in range(os.cpu_count() or 1)]
        pid, times["other programs keep all cores busy"] = restarts(pipe, pid, count)
        for load in loads:
            load.kill()
        script = ROOT / "tests/python/expensive.py"
        # A reader on another machine takes none of this one's processor time.
        reader = ["chrt", "--idle", "0", sys.executable, str(script), http, etcd, "data/keys/ca.pem", "stop"]
        loads.append(subprocess.Popen(reader, cwd=folder, env=env, stdout=subprocess.PIPE))
        assert loads[-1].stdout and loads[-1].stdout.readline() == b"begun\n"
        pid, times["the reader"] = restarts(pipe, pid, count)
        (folder / "stop").touch()
        loads[-1].wait()
        status = Path(f"/proc/{agent.pid}/status").read_text()
        return times, int(status.split("VmHWM:")[1].split()[0]) * 1024 // 1_000_000
    finally:
        for load in loads:
            load.kill()
        agent.send_signal(signal.SIGINT)
        agent.wait()


def section(quick: bool) -> str:
    count = 10 if quick else 100
    with tempfile.TemporaryDirectory(prefix="regrow-bench-") as folder:
        times, peak = measure(Path(folder), count)
    table = Table("load", "SIGKILL → the next process runs: median", "p99", "median ÷ without load")
    for load, found in times.items():
        median = statistics.median(found)
        ratio = median / statistics.median(times["none"])
        table.row(load, f"{median:.1f} ms", f"{quantile(found, 0.99):.1f} ms", f"{ratio:.2f}")
    return f"{count} kills under each load. The agent took up to {peak} MB.\n\n{table}\n"
