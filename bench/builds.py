"""One changed line of the tutorial's Django app, until all visitors get it, beside Compose. Needs root."""

import os
import re
import shutil
import statistics
import subprocess
import sys
import time
import zipfile
from collections.abc import Callable
from pathlib import Path

import trial
from cluster import REGROW, ROOT, get, until
from containers import own_docker, run
from figures import PeerTable, version
from trial import Figures

TITLE = "One changed line of Django"
EXTRAS = Path("/usr/local/lib/regrow-tests")
WHEELS = EXTRAS / "build-wheels"
# The tutorial's dependencies have about 3,800 files.
EXTRA_FILES = 35_000
MIRROR = "http://10.78.0.254:8000"
DOCKERFILE = """FROM python:3-slim
COPY system /
COPY wheels /wheels
RUN for wheel in /wheels/*; do python3 -m zipfile -e $wheel /site; done && python3 -m compileall -q /site
WORKDIR /app
ENV PYTHONPATH=/site DATABASE_URL=postgres://shop@172.17.0.1/postgres
COPY shop /app
"""
COMPOSE = """services:
  migrate: {image: shop, command: python3 manage.py migrate}
  web: &app
    image: shop
    command: python3 -m gunicorn shop.wsgi --bind :8000
    ports: ["8001:8000"]
    init: true
    depends_on: {migrate: {condition: service_completed_successfully}}
  web2: {<<: *app, ports: ["8002:8000"]}
  web3: {<<: *app, ports: ["8003:8000"]}
  worker: {<<: *app, ports: [], command: python3 -m shop.worker}
"""


def shell(script: str) -> None:
    subprocess.run(["sh", "-ec", script], check=True, stdout=sys.stderr)


def start(*command: str | Path) -> subprocess.Popen[bytes]:
    return subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def start_mirror(channel: str, wheels: str | Path) -> None:
    start(sys.executable, ROOT / "tests/builds/mirror.py", "8000", EXTRAS / channel, wheels)
    until("the mirror responds", lambda: start("curl", "--noproxy", "*", MIRROR).wait() == 0, 0.1)


def copy_app() -> None:
    Path().chmod(0o755)
    shutil.copytree(ROOT / "examples/shop", "shop")
    shutil.copytree(ROOT / "tests/apps/own_postgres", "shop", dirs_exist_ok=True)
    shell("sed -i s/shop.example.com/shop.localhost/ shop/regrow.yaml shop/shop/settings.py")


def time_changes(count: int, deploy: list[str | Path], pages: Callable[[], list[bytes]]) -> Figures:
    figures: Figures = {"live": [], "done": []}
    view = next(file for file in Path("shop/shop").glob("*.py") if "orders shipped" in file.read_text())
    for number in range(count):
        mark = f"orders shipped in {number}"
        view.write_text(re.sub(r"orders shipped( in \d+)?", mark, view.read_text()))
        began = time.monotonic()
        command = start(*deploy)
        until("the change is live", lambda wanted=mark: all(wanted.encode() in page for page in pages()), 0.1)
        figures["live"].append(time.monotonic() - began)
        if command.wait() != 0:
            raise SystemExit("the deploy has failed")
        figures["done"].append(time.monotonic() - began)
    return figures


def start_nodes(regrow: str | Path) -> None:
    """Each has a network and a folder for apps of its own."""
    shell("mount -t tmpfs none /run; mount -t tmpfs none /dev/shm; mkdir n1-apps")
    shell("ip link add lan up type bridge; ip address add 10.78.0.254/24 dev lan")
    run(regrow, "secret", "new-key", "master.key")
    for number in (1, 2, 3):
        node, address = f"n{number}", f"10.78.0.{number}"
        shell(f"mkdir {node}-files; ip netns add {node}; ip link add {node} up master lan type veth peer eth0 netns {node}")
        shell(f"ip -n {node} address add {address}/24 dev eth0; ip -n {node} link set eth0 up; ip -n {node} link set lo up")
        store = ["--etcd", f"{address}:2379"] if number == 1 else ["--store", "http://10.78.0.1:2379", "--join", "10.78.0.1"]
        start("ip", "netns", "exec", node, "sh", "-c", 'mount --bind "$0-files" n1-apps && exec "$@"', node, regrow, "agent",
              "--node", node, "--data", node, "--insecure", "--address", address, "--http", f"{address}:8500",
              "--gossip", f"{address}:7946", "--master-key", Path("master.key").resolve(), *store)
        until("the agent responds", lambda data=node: start(regrow, "node", "ls", "--data", data).wait() == 0)


def add_dependency(files: int) -> None:
    with zipfile.ZipFile("wheels/bulk-1-py3-none-any.whl", "w") as wheel:
        for number in range(files):
            wheel.writestr(f"bulk/part{number // 20}/module{number}.py", f"VALUE = {number}\n" * 50)
        wheel.writestr("bulk-1.dist-info/METADATA", "Metadata-Version: 2.1\nName: bulk\nVersion: 1\n")
        wheel.writestr("bulk-1.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        wheel.writestr("bulk-1.dist-info/RECORD", "".join(f"{name},,\n" for name in wheel.namelist()))
    shell("echo bulk==1 >>shop/requirements.txt")


def prepare(regrow: str | Path, extra_files: int = 0) -> None:
    """The app's folder, three nodes, and the mirror of its packages."""
    os.environ.update(REGROW_DATA="n1", REGROW_CACHE=str(Path("cache").resolve()))
    copy_app()
    shutil.copytree(WHEELS, "wheels")
    if extra_files:
        add_dependency(extra_files)
    start_nodes(regrow)
    start_mirror("large-channel", "wheels")
    shell(f"echo password | '{regrow}' secret set shop-db")


def time_deploys(regrow: str | Path, count: int) -> Figures:
    visits = ["curl", "-sk", "--noproxy", "*", "--connect-to", "::10.78.0.1:", "-w", "|", *["https://shop.localhost"] * 4]
    return time_changes(count, [regrow, "deploy", "-C", "shop"], lambda: subprocess.check_output(visits).split(b"|")[:-1])


def by_regrow(count: int, extra_files: int) -> Figures:
    prepare(REGROW, extra_files)
    Path("regrow.yaml").write_text(f"{{cluster: bench, runtimes: {{mirror: '{MIRROR}/conda'}}}}")
    shell(f"echo PIP_INDEX_URL={MIRROR}/pypi >index.env; '{REGROW}' apply; '{REGROW}' deploy -C shop --env-file index.env")
    return time_deploys(REGROW, count)


def by_compose(count: int) -> Figures:
    copy_app()
    Path("Dockerfile").write_text(DOCKERFILE)
    Path(".dockerignore").write_text("*\n!shop\n!system\n!wheels\n")
    Path("docker-compose.yaml").write_text(COMPOSE)
    shell(f"/usr/bin/python3 -m pip download -q --no-index -f {WHEELS} -d wheels -r shop/requirements.txt")
    shell("""echo 'ALLOWED_HOSTS = ["*"]' >>shop/shop/settings.py; install -d -o postgres db""")
    # The base image has only the libraries of Python itself, and not those of its modules and of psycopg2.
    libraries = "$(ldd /usr/lib/python3*/lib-dynload/*.so | grep -o ' /[^ ]*' | sort -u) /lib/*/libpthread.so.0 /lib/*/libresolv.so.2 /lib/*/libdl.so.2"
    shell(f"mkdir system; cp -L --parents -t system {libraries}")
    postgres = f"runuser -u postgres -- {max(Path('/usr/lib/postgresql').iterdir())}/bin"
    shell(f"{postgres}/initdb -U shop db; echo 'host all all all trust' >db/pg_hba.conf")
    shell(f"{postgres}/pg_ctl -D db -l db/log -o '-h 0.0.0.0 -k .' start")
    deploy = "docker build -t shop . && docker-compose up -d"
    with own_docker():
        run(ROOT / "scripts/base-image.sh", "python:3-slim")
        shell(f"{deploy} || ! docker-compose logs")
        return time_changes(count, ["sh", "-c", deploy], lambda: [get(port, "/") for port in (8001, 8002, 8003)])


def section(quick: bool) -> str:
    count = 2 if quick else 5
    ours = trial.run(by_regrow, count, 0)
    compose = trial.run(by_compose, count)
    larger = trial.run(by_regrow, count, EXTRA_FILES)
    table = PeerTable(f"{count} changes, s", "the other")
    for label, figures, other, factor in [
        ("until it is live, beside a cached `docker build` and `compose up`", ours, compose, 1),
        ("with ten times the files of dependencies, beside the plain app", larger, ours, 2),
    ]:
        table.compare(label, "{:.1f}", figures["live"], other["live"], round(factor * statistics.median(other["live"]), 1))
    return f"{version('dockerd', '--version').split(',')[0]}.\n\n{table}"
