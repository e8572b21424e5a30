"""The pages of 50 apps that each have a week of traffic: the agent's CPU for one load, and the disk for the charts."""

import json
import shutil
import statistics
import struct
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import trial
from cluster import REGROW, ROOT, Cluster, Local, until
from figures import Table, spread
from proc import cpu_ms_since, thread_times_ns
from trial import Figures

TITLE = "The pages of apps"
APPS = 50
RELEASES = 4
# A deploy mostly waits for its verdict.
PARALLEL_DEPLOYS = 25
WEEK_MINUTES = 7 * 24 * 60
# Regrow takes a new snapshot for a load after this time.
SNAPSHOT_S = 6
CPU_MS_MAX, DISK_MB_MAX = 50, 50
# The label of each page, its path, and a text that it must have.
PAGES = {
    "overview": ("a load of the overview, ms", "/", f"app{APPS - 1}.test"),
    "app": ("a load of an app's page with a week of charts, ms", "/ui/app/app0?range=7d", "<rect"),
    "releases": ("a load of its releases, ms", "/ui/app/app0/releases", "set NUMBER"),
}


def regrow(cluster: Cluster, *words: str) -> None:
    subprocess.run([REGROW, *words], cwd=cluster.folder, env=cluster.env, capture_output=True, check=True)


def deploy(cluster: Cluster, name: str) -> None:
    """An app with a domain, two instances and some releases."""
    group = {"command": ["perl", "server.pl"], "size": 2, "domain": f"{name}.test", "drain": "0s"}
    folder = cluster.folder / name
    folder.mkdir()
    shutil.copy(ROOT / "tests/page/server.pl", folder)
    (folder / "regrow.yaml").write_text(json.dumps({"app": name, "sandbox": False, "groups": {"web": group}}))
    regrow(cluster, "deploy", "-C", name)
    for number in range(1, RELEASES):
        regrow(cluster, "env", "set", "--app", name, f"NUMBER={number}")


def write_week(path: Path) -> None:
    """Traffic in every minute, in the format of features/proxy/src/client/history_files.rs."""
    now = int(time.time() / 60)
    minutes = sorted(range(now - WEEK_MINUTES, now), key=lambda minute: minute % WEEK_MINUTES)
    path.parent.mkdir(exist_ok=True)
    path.write_bytes(b"".join(struct.pack("<4I", minute, 600, minute % 3, 9000) for minute in minutes))


def load_ms(cluster: Cluster, path: str, text: str) -> float:
    time.sleep(SNAPSHOT_S)
    before = thread_times_ns(cluster.agent.pid)
    connection = Local(cluster.folder / "data/regrow.sock")
    connection.request("GET", path)
    if text.encode() not in connection.getresponse().read():
        raise SystemExit(f"{path} lacks {text}")
    # A load also makes the agent ask for usage and traffic, after its response.
    time.sleep(0.2)
    return cpu_ms_since(cluster.agent.pid, before)


def measure(rounds: int) -> Figures:
    subprocess.run([REGROW, "secret", "new-key", "master.key"], capture_output=True, check=True)
    with closing(Cluster("cluster: bench\n", flags=["--master-key", Path("master.key").resolve()])) as cluster:
        until("the agent responds", cluster.status)
        names = [f"app{number}" for number in range(APPS)]
        with ThreadPoolExecutor(PARALLEL_DEPLOYS) as pool:
            list(pool.map(lambda name: deploy(cluster, name), names))
        for name in names:
            write_week(cluster.folder / f"data/traffic/{name}-web")
        figures = {key: [load_ms(cluster, path, text) for _ in range(rounds)] for key, (_, path, text) in PAGES.items()}
        disk_bytes = sum(file.stat().st_blocks * 512 for file in (cluster.folder / "data/traffic").iterdir())
        return figures | {"disk": [disk_bytes / 1e6]}


def section(quick: bool) -> str:
    figures = trial.run(measure, 1 if quick else 5)
    table = Table(f"CPU time of the agent, {APPS} apps", "Regrow", "wanted", "met")
    for key, (label, _, _) in PAGES.items():
        table.row(label, spread(figures[key], "{:.1f}"), f"≤ {CPU_MS_MAX}", statistics.median(figures[key]) <= CPU_MS_MAX)
    table.row("a week of charts on each node, MB of disk", spread(figures["disk"], "{:.1f}"), f"≤ {DISK_MB_MAX}", figures["disk"][0] <= DISK_MB_MAX)
    return f"Each app has a domain, two instances and {RELEASES} releases.\n\n{table}\n"
