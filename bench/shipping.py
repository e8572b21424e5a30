"""The processor time that an agent takes to ship mixed lines to a real OpenSearch."""

import json
import shutil
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

import proc
from cluster import ROOT, Cluster, until
from figures import Table
from logs import archived, logs, run, wait_for

TITLE = "Shipping logs"
OPENSEARCH = Path("/usr/local/lib/regrow-tests/opensearch")
PORT, RATE, CORES_MAX = 19200, 20_000, 0.1
SPEC = """
cluster: bench
groups:
  web: {{command: [sh, -c, '{python} -B {script} {lines}; exec sleep 1h'], user: root, logs: {{keep: 40}}}}
"""
TARGET = f"logs: {{search: {{protocol: elasticsearch, url: 'http://127.0.0.1:{PORT}/bench', bulk_settings: true}}}}\n"


def start_opensearch(stack: ExitStack) -> tuple[int, str]:
    """Returns its process and its version."""
    home = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    shutil.copytree(OPENSEARCH / "libexec/opensearch", home, dirs_exist_ok=True)
    (home / "plugins").mkdir(exist_ok=True)
    subprocess.run(["chown", "-R", "nobody", home], check=True)
    settings = ["discovery.type=single-node", f"http.port={PORT}", "cluster.routing.allocation.disk.threshold_enabled=false"]
    environment = {"PATH": "/usr/bin", "OPENSEARCH_JAVA_HOME": f"{OPENSEARCH}/lib/jvm", "OPENSEARCH_TMPDIR": str(home)}
    server = subprocess.Popen([home / "bin/opensearch", *(f"-E{it}" for it in settings)], user="nobody", cwd=home, env=environment,
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    stack.callback(stack.enter_context(server).kill)
    about = subprocess.check_output(["curl", "-sf", "--noproxy", "*", "--retry", "240", "--retry-delay", "1", "--retry-all-errors", f"127.0.0.1:{PORT}"])
    return server.pid, json.loads(about)["version"]["number"]


def shipped(cluster: Cluster) -> int:
    # Rarely, because each answer costs the agent time too.
    time.sleep(2)
    (node,) = json.loads(logs(cluster, "--status"))["nodes"].values()
    return int(node["targets"]["search"]["shipped"])


def section(quick: bool) -> str:
    lines = 100_000 if quick else 1_000_000
    spec = SPEC.format(python=sys.executable, script=ROOT / "tests/logs/mixed.py", lines=lines)
    with ExitStack() as stack:
        cluster = Cluster(spec)
        stack.callback(cluster.close)
        cluster.until_healthy()
        server, version = start_opensearch(stack)
        until("the lines are archived", lambda: archived(cluster)["lines"] > lines, 0.5)
        before, began = {pid: proc.cpu_s(pid) for pid in (cluster.agent.pid, server)}, time.monotonic()
        (cluster.folder / "regrow.yaml").write_text(spec + TARGET)
        run(cluster, "apply")
        wait_for(lambda: shipped(cluster), lines + 1)
        ours, theirs = ((proc.cpu_s(pid) - seconds) * RATE / lines for pid, seconds in before.items())
        rate = lines / (time.monotonic() - began)
    table = Table(f"{lines:,} mixed lines", "the agent", "OpenSearch", "ratio", "wanted", "met")
    table.row(f"cores for {RATE:,} lines a second", f"{ours:.3f}", f"{theirs:.2f}", f"{ours / theirs:.3f}", f"≤ {CORES_MAX}", ours <= CORES_MAX)
    return f"OpenSearch {version}, which took {rate:,.0f} lines a second on the same cores.\n\n{table}\n"
