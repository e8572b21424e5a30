"""The cost of an app's sandbox for a start and for an instance, beside that of `docker run`."""

import json
import os
import shutil
import statistics
import subprocess
import time
from collections import defaultdict
from contextlib import closing
from pathlib import Path

import proc
import trial
from cluster import REGROW, Cluster, until
from containers import own_docker, run
from figures import PeerTable, version
from trial import Figures

TITLE = "The sandbox"
# The label of each figure, its form, and Regrow's limit.
ROWS = {
    "first": ("added to the start of an app's first instance on a node, ms", "{:,.1f}", 20),
    "further": ("added to the start of a further instance, ms", "{:,.1f}", 20),
    "memory": ("added to the memory of an instance, MB", "{:.2f}", 2),
}
SCRIPT = ": >marks/$SLOT; exec sleep 9999"
SETTLE_S = 1
# The two sides take turns, because the machine's speed drifts by more than the difference.
ROUNDS = 3


def start_ms(command: list[str | Path], mark: Path, env: dict[str, str] | None = None) -> float:
    """From a command to the file that its program creates."""
    mark.unlink(missing_ok=True)
    time.sleep(SETTLE_S)
    start = time.monotonic()
    subprocess.Popen(command, env=env, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    until("it runs", mark.exists, 0.001)
    return (time.monotonic() - start) * 1000


def used_mb() -> float:
    """The own memory of this trial's processes, and that of the kernel, which has the mounts and the rules."""
    time.sleep(3 * SETTLE_S)
    fields = dict(line.split()[:2] for line in Path("/proc/meminfo").read_text().splitlines())
    kernel_kb = sum(int(fields[name]) for name in ("Slab:", "KernelStack:", "PageTables:", "Percpu:"))
    lines = [line.split() for status in Path("/proc").glob("[0-9]*/status") for line in status.read_text().splitlines()]
    return (kernel_kb + sum(int(words[1]) for words in lines if words[0] == "RssAnon:")) / 1024


def by_regrow(count: int, has_sandbox: bool) -> Figures:
    group = {"command": ["sh", "-c", SCRIPT], "size": 1, "data": ["marks"], "drain": "0s"}
    Path("app").mkdir()
    Path("app/regrow.yaml").write_text(json.dumps({"app": "idle", "sandbox": bool(has_sandbox), "groups": {"web": group}}))
    os.environ["REGROW_CACHE"] = str(Path("cache").resolve())
    run(REGROW, "secret", "new-key", "master.key")
    figures: Figures = defaultdict(list)
    with closing(Cluster("cluster: bench\n", flags=["--master-key", Path("master.key").resolve()])) as cluster:
        until("its spec is applied", lambda: (cluster.status() or {}).get("cluster"))
        run(REGROW, "deploy", "-C", "app", env=cluster.env)
        marks = cluster.folder / "data-apps/idle/shared/marks"

        def scale_ms(size: int) -> float:
            return start_ms([REGROW, "group", "scale", "web", str(size)], marks / str(size - 1), cluster.env)

        for _ in range(count):
            run(REGROW, "group", "scale", "web", "0", env=cluster.env)
            until("none runs", lambda: not proc.with_argument("9999"))
            figures["first"].append(scale_ms(1))
        before = used_mb()
        figures["further"] = [scale_ms(size) for size in range(2, count + 2)]
        figures["memory"] = [(used_mb() - before) / count]
    return figures


def by_command(count: int, has_container: bool) -> Figures:
    marks = Path("marks").resolve()
    marks.mkdir()
    Path("image/bin").mkdir(parents=True)
    for name in ("sh", "sleep"):
        shutil.copy("/bin/busybox", f"image/bin/{name}")
    with own_docker():
        run("docker", "import", shutil.make_archive("image", "tar", "image"), "idle")
        prefix = ["docker", "run", "-d", "--stop-timeout=0", "-v", f"{marks}:/marks", "idle"] if has_container else []

        def run_ms(slot: int) -> float:
            return start_ms([*prefix, "sh", "-c", f"SLOT={slot}; {SCRIPT}"], marks / str(slot))

        first = run_ms(0)
        before = used_mb()
        further = [run_ms(slot) for slot in range(1, count + 1)]
        return {"first": [first], "further": further, "memory": [(used_mb() - before) / count]}


def added(confined: Figures, plain: Figures) -> Figures:
    return {key: [value - statistics.median(plain[key]) for value in values] for key, values in confined.items()}


def section(quick: bool) -> str:
    count = 3 if quick else 10
    ours: Figures = defaultdict(list)
    for _ in range(1 if quick else ROUNDS):
        for key, values in added(trial.run(by_regrow, count, True), trial.run(by_regrow, count, False)).items():
            ours[key] += values
    theirs = added(trial.run(by_command, count, True), trial.run(by_command, count, False))
    table = PeerTable(f"{count} starts", "`docker run`")
    for key, (label, form, limit) in ROWS.items():
        table.compare(label, form, ours[key], theirs[key], limit)
    return f"{version('dockerd', '--version').split(',')[0]}.\n\n{table}"
