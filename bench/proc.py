"""What the kernel says of a process: processor time and memory."""

import os
import subprocess
import time
from contextlib import suppress
from pathlib import Path

TICK_S = 1 / os.sysconf("SC_CLK_TCK")


def cpu_s(pid):
    """Seconds of processor time that a process has taken, all its threads together."""
    words = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(words[11]) + int(words[12])) * TICK_S


def thread_times_ns(pid: int) -> dict[str, int]:
    """The processor time of each living thread. `cpu_s` counts in ticks of 10 ms."""
    times = {}
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(FileNotFoundError, ProcessLookupError):
            times[thread.name] = int((thread / "schedstat").read_text().split()[0])
    return times


def memory_mb(pid, field="Rss"):
    """Resident memory; `Pss`: what is shared counted in parts."""
    for line in Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines():
        if line.startswith(f"{field}:"):
            return int(line.split()[1]) / 1024
    raise SystemExit(f"/proc/{pid}/smaps_rollup has no {field}")


def cpu_ms_since(pid: int, before: dict[str, int]) -> float:
    """`before`: of `thread_times_ns`."""
    return sum(ns - before.get(thread, 0) for thread, ns in thread_times_ns(pid).items()) / 1e6


def with_argument(word: str) -> list[int]:
    """The processes that have this word in their command line."""
    found = []
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        with suppress(OSError):
            found += [int(path.parent.name)] if word.encode() in path.read_bytes().split(b"\0") else []
    return found


def run_measured(command: list[object], folder: Path, env: dict[str, str] | None = None) -> tuple[float, float]:
    """Its seconds, and its peak memory in MB. A direct child would inherit the peak of this process, so `time` starts it."""
    words, start = list(map(str, command)), time.monotonic()
    done = subprocess.run(["time", "-f", r"\n%M", *words], cwd=folder, env=env, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
                          text=True, check=False)
    if done.returncode:
        raise SystemExit(f"{' '.join(words)}: exit {done.returncode}\n{done.stderr[-2000:]}")
    return time.monotonic() - start, int(done.stderr.split()[-1]) / 1024
