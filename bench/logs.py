"""What archiving logs costs, and how long a search takes beside runit, grep and jq."""

import json
import random
import re
import secrets
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import proc
from cluster import REGROW, Cluster, until
from figures import PeerTable, Table, spread, version

TITLE = "Logs"
INSTANCES = 20
RATE = 1000
SECRETS = 21
SPEC = """
cluster: bench
groups:
  web:
    size: {size}
    provider: process
    command: [{python}, -B, {script}, "{paced}", "{total}"]
    user: root
    logs: {{keep: 30, archive_mib: 8192}}
    environment: {environment}
"""


def line(number):
    bits = random.getrandbits(64)
    status = 500 + bits % 3 if bits % 100 == 0 else 200
    path = ("/api/cart", "/api/items", "/static/img", "/search")[bits >> 62]
    return (f'{{"level":"info","n":{number},"method":"GET","path":"{path}/{bits % 9973}","status":{status},'
            f'"ms":{bits % 397},"request":"{bits:016x}","msg":"request served"}}\n')


def instance(paced, total):
    """Writes each of the first lines by itself and on time, and the rest as quickly as it can."""
    until("the start", Path("pace").exists, 0.1)
    start = time.monotonic()
    for number in range(paced):
        if (early := start + number / RATE - time.monotonic()) > 0:
            time.sleep(early)
        print(line(number), end="", flush=True)
    until("the flood", Path("flood").exists, 0.1)
    for first in range(paced, total, 1000):
        print("".join(map(line, range(first, first + 1000))), end="", flush=True)
    time.sleep(3600)


def run(cluster: Cluster, *words: str, stdin: str = "") -> None:
    done = subprocess.run([REGROW, *words], cwd=cluster.folder, env=cluster.env, input=stdin, text=True, check=False,
                          capture_output=True)
    if done.returncode:
        raise SystemExit(done.stderr)


def logs(cluster, *words):
    return subprocess.check_output([REGROW, "logs", "--json", *words], env=cluster.env, stderr=subprocess.DEVNULL)


def count(cluster, query):
    return sum(json.loads(step)["count"] for step in logs(cluster, "web", query, "--histogram").splitlines())


def archived(cluster):
    (node,) = json.loads(logs(cluster, "--status"))["nodes"].values()
    return node["archive"].get("group/web", {"lines": 0})


def wait_for(stored: Callable[[], int], lines: int) -> None:
    while (before := stored()) < lines:
        until("more lines are stored", lambda: stored() > before, 0.5)


def write_lines(folder: Path, pids: list[int], stored: Callable[[], int], paced: int, total: int) -> tuple[float, float, float]:
    """The cores of the processes at the fixed rate, the most MB of those beside the instances, and lines a second in the flood."""
    before = sum(map(proc.cpu_s, pids))
    (folder / "pace").touch()
    time.sleep(paced / RATE)
    wait_for(stored, INSTANCES * paced)
    cores = (sum(map(proc.cpu_s, pids)) - before) * RATE / paced
    memory, start = max(proc.memory_mb(pid, "Anonymous") for pid in pids[:INSTANCES]), time.monotonic()
    (folder / "flood").touch()
    wait_for(stored, INSTANCES * total)
    return cores, memory, INSTANCES * (total - paced) / (time.monotonic() - start)


def svlogd(paced: int, total: int) -> tuple[float, float, float]:
    with ExitStack() as stack:
        folder, pids = Path(stack.enter_context(tempfile.TemporaryDirectory())), []
        for name in map(str, range(INSTANCES)):
            (folder / name).mkdir()
            (folder / name / "config").write_text("s0\n")
            logger = stack.enter_context(subprocess.Popen(["svlogd", "-tt", name], cwd=folder, stdin=subprocess.PIPE))
            writer = subprocess.Popen([sys.executable, "-B", __file__, str(paced), str(total)], cwd=folder, stdout=logger.stdin)
            stack.callback(stack.enter_context(writer).kill)
            pids.append(logger.pid)

        def stored() -> int:
            last = subprocess.check_output("tail -qn1 */current", shell=True, cwd=folder, text=True)
            return sum(int(number) + 1 for number in re.findall(r'"n":(\d+),', last))

        time.sleep(3)
        return write_lines(folder, pids, stored, paced, total)


def ingest(cluster, paced, total):
    def stored() -> int:
        # Each instance has a line about its start.
        return archived(cluster)["lines"] - INSTANCES

    stats = [Path(f"/proc/{one['pid']}/stat").read_text() for one in cluster.instances("web")]
    pids = [*(int(stat.rsplit(")", 1)[1].split()[1]) for stat in stats), cluster.agent.pid]
    wait_for(stored, 0)
    ours = write_lines(cluster.folder, pids, stored, paced, total)
    if lost := INSTANCES * total - count(cluster, "n>=0"):
        raise SystemExit(f"{lost} lines are lost")
    table = PeerTable(f"{INSTANCES} instances; none of {INSTANCES * total:,} lines was lost", "runit's svlogd")
    rows = [(f"cores for {INSTANCES * RATE:,} lines a second", "{:.2f}", 0.25),
            ("own memory beside each instance meanwhile, MB", "{:.2f}", 0.3), ("lines stored a second in a flood", "{:,.0f}", None)]
    for (label, form, limit), our, their in zip(rows, ours, svlogd(paced, max(total // 5, 2 * paced))):
        table.compare(label, form, [our], [their], limit)
    return table


def timed(work, runs):
    times = []
    for _ in range(runs):
        start = time.monotonic()
        result = work()
        times.append(time.monotonic() - start)
    return result, times


def search(cluster):
    def shell(command):
        return subprocess.check_output(f"export LC_ALL=C; {command}", shell=True, cwd=cluster.folder)

    shell(r"""cat data/instances/*/logs/output* | grep -F '"stdout"' | cut -d'"' -f12- | tr -d '\\' | cut -d'}' -f1 |
              paste -d'}' - /dev/null >plain""")
    request = json.loads(shell("head -n 1 plain"))["request"]
    table = Table("all matches counted", "matches", "Regrow, s", "grep, s", "Regrow / grep", "wanted", "met")
    for query, pattern in [
        ('status>=500 path~"^/api"', '"path":"/api[^"]*","status":5'),
        ("status=502", '"status":502'),
        (f"request={request}", f'"request":"{request}"'),
        ("/cart/4711", "/cart/4711"),
        ("level=info", '"level":"info"'),
        ("level=info method=GET", '"level":"info".*"method":"GET"'),
        ('path~"/47.1$"', '/47.1","status'),
    ]:
        found, ours = timed(lambda: count(cluster, query), 3)
        theirs, grep = timed(lambda: int(shell(f"grep -c '{pattern}' plain || true")), 1)
        if theirs != found:
            raise SystemExit(f"{query}: Regrow finds {found}, grep {theirs}")
        ratio = statistics.median(ours) / grep[0]
        table.row(f"`{query}`", f"{found:,}", spread(ours, "{:.2f}"), f"{grep[0]:.2f}", f"{ratio:.2f}", "≤ 2", ratio <= 2)
    _, newest = timed(lambda: logs(cluster, "web", "status>=500"), 5)
    return (f"{table}\n\nThe newest 100 matches of `status>=500` take {spread(newest, '{:.2f}')} s. The archive has "
            f"{archived(cluster)['bytes'] / 1e6:,.0f} MB for {(cluster.folder / 'plain').stat().st_size / 1e6:,.0f} MB of lines.")


def grouping(cluster: Cluster) -> str:
    """It reads the file that `search` has written."""
    def with_regrow(field: str) -> dict[str, int]:
        rows = map(json.loads, logs(cluster, "web", "_stream=stdout", "--by", field, "--limit", "100000").splitlines())
        return {row["value"]: row["count"] for row in rows}

    def with_jq(field: str) -> dict[str, int]:
        text = subprocess.check_output(f"jq -r .{field} plain | LC_ALL=C sort | uniq -c", shell=True, cwd=cluster.folder, text=True)
        return {value: int(lines) for lines, value in map(str.split, text.splitlines())}

    table = Table("all lines grouped by", "values", "Regrow, s", "jq, sort and uniq, s", "times as fast", "wanted", "met")
    for field in ["status", "ms", "path"]:
        found, ours = timed(partial(with_regrow, field), 3)
        expected, theirs = timed(partial(with_jq, field), 1)
        if found != expected:
            raise SystemExit(f"--by {field}: the counts differ from those of jq")
        ratio = theirs[0] / statistics.median(ours)
        table.row(f"`{field}`", f"{len(found):,}", spread(ours, "{:.2f}"), f"{theirs[0]:.2f}", f"{ratio:.1f}", "≥ 5", ratio >= 5)
    return str(table)


def section(quick):
    """The section of RESULTS.md."""
    paced, total = (3000, 10_000) if quick else (30_000, 500_000)
    environment = json.dumps({f"KEY_{number}": {"secret": f"key-{number}"} for number in range(SECRETS)})
    with tempfile.TemporaryDirectory() as keys:
        subprocess.run([REGROW, "secret", "new-key", f"{keys}/master.key"], check=True, capture_output=True)
        cluster = Cluster("cluster: bench\n", flags=["--master-key", f"{keys}/master.key"])
        try:
            cluster.until_healthy()
            for number in range(SECRETS):
                run(cluster, "secret", "set", f"key-{number}", stdin=secrets.token_urlsafe(24))
            spec = SPEC.format(size=INSTANCES, python=sys.executable, script=__file__, paced=paced, total=total,
                               environment=environment)
            (cluster.folder / "regrow.yaml").write_text(spec)
            run(cluster, "apply", "--wait", "1m")
            peers = f"{version('grep', '--version')}. Only Regrow masks {SECRETS} secrets, and indexes the lines."
            return f"{peers}\n\n{ingest(cluster, paced, total)}\n\n{search(cluster)}\n\n{grouping(cluster)}\n"
        finally:
            cluster.close()


if __name__ == "__main__":
    instance(*map(int, sys.argv[1:]))
