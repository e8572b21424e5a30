"""`regrow deploy` of a large app to three nodes, after a change of one file. Needs root."""

import json
import os
import re
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from cluster import REGROW, WAIT_S, free_port, until
from figures import PeerTable, version
from proc import run_measured

TITLE = "Deploys from a folder"
NODES = ["n1", "n2", "n3"]
# Each agent sees a folder of its own as that of the apps.
OWN_FOLDER = 'mount --bind "$0-files" n1-apps && exec "$@"'
WEB = {"command": ["busybox", "httpd", "-f", "-p", "${ADDRESS}:${PORT}"], "size": 3, "port": "23080-23099", "drain": "0s",
       "check": {"http": "/version", "interval": "100ms"}}


@contextmanager
def cluster(folder: Path) -> Iterator[list[int]]:
    """Returns the process ids of the agents."""
    store, pids = f"127.0.0.1:{free_port()}", []
    (folder / "n1-apps").mkdir()
    with ExitStack() as stack:
        for node in NODES:
            (folder / f"{node}-files").mkdir()
            flags = ["--etcd", store] if node == "n1" else ["--store", f"http://{store}", "--etcd", "off"]
            agent = subprocess.Popen(
                ["unshare", "--mount", "sh", "-c", OWN_FOLDER, node, REGROW, "agent", "--node", node, "--data", node,
                 "--gossip", "off", "--dns", "off", "--http", f"127.0.0.1:{free_port()}", *flags],
                cwd=folder, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            stack.callback(agent.wait, WAIT_S)
            stack.callback(agent.terminate)
            pids.append(agent.pid)
            until("the agent answers", partial(succeeds, folder, "status", "--data", node))
        stack.callback(succeeds, folder, "down", "--data", "n1", "--cluster", "bench")
        yield pids


def succeeds(folder: Path, *words: str) -> bool:
    return subprocess.run([REGROW, *words], cwd=folder, capture_output=True, check=False).returncode == 0


def write_app(app: Path, files: int) -> None:
    """Half of its bytes are in small files, and half in ten large ones."""
    for number in range(files):
        path = app / f"modules/package-{number // 20}/source-{number}.js"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(os.urandom(15_000))
    for number in range(10):
        (app / f"asset-{number}").write_bytes(os.urandom(1_500 * files))
    (app / "regrow.yaml").write_text(json.dumps({"app": "shop", "groups": {"web": WEB}}))


def deploy(folder: Path) -> tuple[float, float]:
    """Its seconds, and the command's peak memory in MB."""
    return run_measured([REGROW, "deploy", "-C", "app", "--data", "n1"], folder, {"REGROW_CACHE": str(folder / "cache")})


def rsync(folder: Path, number: int) -> tuple[float, float, float]:
    """Makes a new folder on each node at once, with links to the last one: the seconds, and the kB and peak MB of one copy."""
    start = time.monotonic()
    copies = [subprocess.Popen(["time", "-f", "peak: %M", "rsync", "-a", "--stats", "--no-h", f"--link-dest=../rsync-{node}-{number - 1}",
                                "app/", f"rsync-{node}-{number}"], cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
              for node in NODES]
    output = "".join(copy.communicate()[0] for copy in copies)
    if any(copy.returncode for copy in copies):
        raise SystemExit(output)
    os.sync()
    sent, peak = (max(map(int, re.findall(rf"{label}: (\d+)", output))) / 1000 for label in ("Total bytes sent", "peak"))
    return time.monotonic() - start, sent, peak


def received_bytes(folder: Path) -> list[int]:
    return [sum(blob.stat().st_size for blob in (folder / node).glob("uploads/shop/blobs/*")) for node in NODES]


def peak_mb(pid: int) -> float:
    return int(Path(f"/proc/{pid}/status").read_text().split("VmHWM:")[1].split()[0]) / 1000


def section(quick: bool) -> str:
    files, seconds, peers, kilobytes, memory = 1_000 if quick else 10_000, [], [], [], 0.0
    with tempfile.TemporaryDirectory() as name, cluster(folder := Path(name)) as agents:
        write_app(folder / "app", files)
        idle = list(map(peak_mb, agents))
        for number in range(2 if quick else 6):
            (folder / "app/version").write_text("v" * (number + 1))
            before = received_bytes(folder)
            os.sync()
            took, command_mb = deploy(folder)
            seconds.append(took)
            peers.append(rsync(folder, number))
            kilobytes.append(max(new - old for new, old in zip(received_bytes(folder), before)) / 1000)
            memory = max(memory, command_mb, *(peak_mb(pid) - mb for pid, mb in zip(agents, idle)))
    table = PeerTable(f"{files * 30 // 1000} MB in {files:,} files", "rsync, which only copies")
    their_seconds, their_kilobytes, their_memory = zip(*peers)
    table.compare("first deploy, s", "{:.1f}", seconds[:1], their_seconds[:1])
    table.compare("one changed file: whole deploy, s", "{:.1f}", seconds[1:], their_seconds[1:], 3)
    table.compare("one changed file: most that a node gets, kB", "{:.0f}", [max(kilobytes[1:])], [max(their_kilobytes[1:])], 1000)
    table.compare("memory of the command, or growth of an agent, MB", "{:.0f}", [memory], [max(their_memory)], 100)
    return f"rsync {version('rsync', '--version').split()[2]}.\n\n{table}\n"
