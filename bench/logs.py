"""What archiving logs costs, and how long a search takes beside grep and jq."""

import json
import random
import secrets
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import proc
from cluster import REGROW, Cluster, until
from figures import Table, spread, version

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


def wait_for(cluster, lines):
    while (before := archived(cluster)["lines"]) < lines:
        until("more lines are archived", lambda: archived(cluster)["lines"] > before, 0.5)


def ingest(cluster, paced, total):
    table = Table(f"{INSTANCES} instances", "wanted", "measured", "met")
    stats = [Path(f"/proc/{one['pid']}/stat").read_text() for one in cluster.instances("web")]
    pids = [cluster.agent.pid, *(stat.rsplit(")", 1)[1].split()[1] for stat in stats)]
    wait_for(cluster, INSTANCES)
    before, start = [proc.cpu_s(pid) for pid in pids], time.monotonic()
    (cluster.folder / "pace").touch()
    time.sleep(paced / RATE)
    wait_for(cluster, INSTANCES * (paced + 1))
    late = time.monotonic() - start - paced / RATE
    agent, *shims = [(proc.cpu_s(pid) - used) * RATE / paced for pid, used in zip(pids, before)]
    cores = agent + sum(shims)
    table.row(f"cores for {INSTANCES * RATE:,} lines a second with {SECRETS} secrets masked, {paced // RATE} s", "≤ 0.25",
              f"{cores:.2f}: agent {agent:.2f}, shims {sum(shims):.2f}", cores <= 0.25)
    memory = max(proc.memory_mb(pid, "Anonymous") for pid in pids[1:])
    table.row("a shim's own memory meanwhile", "≤ 0.3 MB", f"{memory:.2f} MB", memory <= 0.3)
    table.row("from the end until all can be searched", "", f"{late:.1f} s", "")
    start = time.monotonic()
    (cluster.folder / "flood").touch()
    wait_for(cluster, INSTANCES * (total + 1))
    table.row("lines archived a second in a flood", "", f"{INSTANCES * (total - paced) / (time.monotonic() - start):,.0f}", "")
    lost = INSTANCES * total - count(cluster, "n>=0")
    table.row(f"lost of {INSTANCES * total:,} lines", "0", str(lost), lost == 0)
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
    table = Table("all matches counted", "matches", "Regrow, s", "grep, s", "jq, s", "Regrow / grep", "wanted", "met")
    for query, pattern, condition in [
        ('status>=500 path~"^/api"', '"path":"/api[^"]*","status":5', '.status >= 500 and (.path | startswith("/api"))'),
        ("status=502", '"status":502', None),
        (f"request={request}", f'"request":"{request}"', None),
        ("/cart/4711", "/cart/4711", None),
        ("level=info", '"level":"info"', None),
        ("level=info method=GET", '"level":"info".*"method":"GET"', None),
        ('path~"/47.1$"', '/47.1","status', None),
    ]:
        found, ours = timed(lambda: count(cluster, query), 3)
        peers = [timed(lambda: int(shell(f"grep -c '{pattern}' plain || true")), 1)]
        peers += [timed(lambda: int(shell(f"jq -c 'select({condition})' plain | wc -l")), 1)] if condition else []
        if any(theirs != found for theirs, _ in peers):
            raise SystemExit(f"{query}: Regrow finds {found}, the others {peers}")
        grep, *jq = [spread(times, "{:.2f}") for _, times in peers]
        ratio = statistics.median(ours) / statistics.median(peers[0][1])
        table.row(f"`{query}`", f"{found:,}", spread(ours, "{:.2f}"), grep, "".join(jq), f"{ratio:.2f}", "≤ 2", ratio <= 2)
    _, newest = timed(lambda: logs(cluster, "web", "status>=500"), 5)
    return (f"{table}\n\nThe newest 100 matches of `status>=500` take {spread(newest, '{:.2f}')} s. The archive has "
            f"{archived(cluster)['bytes'] / 1e6:,.0f} MB for {(cluster.folder / 'plain').stat().st_size / 1e6:,.0f} MB of lines.")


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
            peers = f"{version('grep', '--version')}, {version('jq', '--version')}."
            return f"{peers}\n\n{ingest(cluster, paced, total)}\n\n{search(cluster)}\n"
        finally:
            cluster.close()


if __name__ == "__main__":
    instance(*map(int, sys.argv[1:]))
