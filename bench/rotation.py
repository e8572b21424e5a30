"""Compares two builds: the time until HAProxy sends a killed instance nothing more. Not a part of RESULTS.md."""

import os
import random
import signal
import statistics
import time
from pathlib import Path

import cluster
from cluster import free_port, in_rotation, until, web
from figures import Table, spread

ROUNDS = 4


def kills(program, count):
    """Milliseconds from the SIGKILL of an instance until HAProxy has its server in rotation no more."""
    cluster.REGROW = program
    example = web(free_port(), "23060-23079")
    times = []
    try:
        example.until_healthy()
        path = example.folder / "run/haproxy.sock"
        for _ in range(count):
            until("all serve", lambda: len(example.instances("web")) == 3)
            victim = random.choice(example.instances("web"))
            until("in rotation", lambda: in_rotation(path, victim["id"]))
            # The files of the change before are in place.
            time.sleep(1)
            start = time.monotonic()
            os.kill(victim["pid"], signal.SIGKILL)
            until("out of rotation", lambda: not in_rotation(path, victim["id"]), 0.001)
            times.append((time.monotonic() - start) * 1000)
    finally:
        example.close()
    return times


def compare(quick):
    """The table of both builds."""
    programs = {"this program": cluster.REGROW}
    if before := os.environ.get("BEFORE"):
        programs = {"the program before": Path(before).resolve(), **programs}
    times = {name: [] for name in programs}
    for _ in range(1 if quick else ROUNDS):
        for name, program in programs.items():
            times[name] += kills(program, 5 if quick else 10)
    table = Table("SIGKILL of an instance → HAProxy sends it nothing more", "ms", "ratio", "wanted", "met")
    first, *_ = medians = [statistics.median(taken) for taken in times.values()]
    for (name, taken), median in zip(times.items(), medians, strict=True):
        compared = [f"{median / first:.2f}", "≤ 0.2", median / first <= 0.2] if median is not first else ["", "", ""]
        table.row(f"{name}, {len(taken)} kills", spread(taken, "{:.0f}"), *compared)
    build = "a build without optimisation" if "debug" in cluster.REGROW.parts else "an optimised build"
    return f"`examples/template` without load; {build}.\n\n{table}\n"


if __name__ == "__main__":
    print(compare(bool(os.environ.get("QUICK"))))
