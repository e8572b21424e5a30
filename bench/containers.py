"""Containers: start, replacement and update, beside Docker's own restart policy and Compose on the same Docker."""

import json
import os
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from cluster import REGROW, ROOT, Cluster, until
from figures import Table, spread, version

TITLE = "Containers"
COMPOSE = os.environ.get("COMPOSE", "docker-compose")
PORTS = [23100, 23101, 23102]
# Both forget earlier exits of a container that has run for 10 s.
STABLE_S = 11
SPEC = """cluster: bench
services: {web: {checks: [{http: /}]}}
groups:
  web: {service: web, size: 3, provider: docker, image: IMAGE, port: 8000, host_port: 23100-23102, networks: [bench]}
"""
FILE = "services:\n" + "".join(
    f"  web{port}: {{image: IMAGE, restart: always, ports: ['127.0.0.1:{port}:8000'], "
    "environment: [ADDRESS=0.0.0.0, PORT=8000, INSTANCE=web]}\n" for port in PORTS
)
FIGURES = {
    "start": "the command → three containers answer",
    "kill": "SIGKILL of a container's process → its port answers again",
    "update": "a new image → all three answer",
    "outage": "during this update, time in which none answers",
}


def run(*command, **options):
    return subprocess.run(command, check=True, capture_output=True, text=True, **options).stdout.strip()


def answers(port):
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/", timeout=0.1):
            return True
    except OSError:
        return False


def until_all_answer(change):
    """Milliseconds from the beginning of a change."""
    start = time.monotonic()
    change()
    until("all answer", lambda: all(map(answers, PORTS)), 0.01)
    return (time.monotonic() - start) * 1000


def one_round(apply):
    """The figures of one tool. `apply(image)` returns when the tool says that it is done."""
    taken = {"start": until_all_answer(lambda: apply("web:1")), "outage": 0}
    time.sleep(STABLE_S)
    pid = int(run("docker", "inspect", "-f", "{{.State.Pid}}", run("docker", "ps", "-q").split()[0]))
    taken["kill"] = until_all_answer(lambda: os.kill(pid, signal.SIGKILL))
    time.sleep(1)
    update = threading.Thread(target=lambda: taken.update(update=until_all_answer(lambda: apply("web:2"))))
    update.start()
    while update.is_alive():
        start = time.monotonic()
        time.sleep(0.02)
        if not any(map(answers, PORTS)):
            taken["outage"] += (time.monotonic() - start) * 1000
    return taken


def by_regrow():
    cluster = Cluster("cluster: bench\n")

    def apply(image):
        (cluster.folder / "regrow.yaml").write_text(SPEC.replace("IMAGE", image))
        run(REGROW, "apply", "--wait", "1m", cwd=cluster.folder, env=cluster.env)

    try:
        until("its spec is applied", lambda: (cluster.status() or {}).get("cluster"))
        return one_round(apply)
    finally:
        cluster.close()
        run("docker", "network", "prune", "-f")


def by_compose():
    def apply(image):
        Path("docker-compose.yml").write_text(FILE.replace("IMAGE", f"'{image}'"))
        run(COMPOSE, "-p", "bench", "up", "-d")

    try:
        return one_round(apply)
    finally:
        run(COMPOSE, "-p", "bench", "down")


@contextmanager
def own_docker() -> Iterator[None]:
    """A Docker in the working directory. The caller is in new namespaces for the network and mounts."""
    here = Path.cwd()
    os.environ["DOCKER_HOST"] = f"unix://{here}/docker.sock"
    run("ip", "link", "set", "lo", "up")
    Path("daemon.json").write_text(json.dumps({
        "data-root": f"{here}/root", "exec-root": f"{here}/run", "pidfile": f"{here}/pid",
        "hosts": [os.environ["DOCKER_HOST"]], "containerd-namespace": "regrow-bench",
    }))
    quiet = subprocess.DEVNULL
    with subprocess.Popen(["dockerd", "--config-file", "daemon.json"], stdout=quiet, stderr=quiet) as daemon:
        try:
            until("Docker listens", Path("docker.sock").exists)
            yield
        finally:
            daemon.terminate()


def measure(rounds):
    with own_docker():
        run(ROOT / "scripts/base-image.sh", "python:3-slim")
        for tag in "12":
            run("docker", "build", "-t", f"web:{tag}", "--label", f"version={tag}",
                "-f", ROOT / "examples/docker/Dockerfile", ROOT / "examples/web")
        return [(by_regrow(), by_compose()) for _ in range(rounds)]


def section(quick):
    """The section of RESULTS.md."""
    with tempfile.TemporaryDirectory() as folder:
        command = ["unshare", "--net", "--mount", sys.executable, "-B", __file__, "1" if quick else "3"]
        rounds = json.loads(subprocess.check_output(command, cwd=folder, env=dict(os.environ, REGROW=str(REGROW))))
    table = Table(f"ms, {len(rounds)} rounds", "Regrow", "Compose with `restart: always`", "ratio")
    for key, text in FIGURES.items():
        ours, theirs = ([taken[side][key] for taken in rounds] for side in (0, 1))
        ratio = f"{statistics.median(ours) / statistics.median(theirs):.2f}" if statistics.median(theirs) else ""
        table.row(text, spread(ours, "{:,.0f}"), spread(theirs, "{:,.0f}"), ratio)
    peers = ", ".join(version(program, "--version").split(",")[0] for program in ("dockerd", COMPOSE))
    return f"{peers}.\n\n{table}\n"


if __name__ == "__main__":
    print(json.dumps(measure(int(sys.argv[1]))))
