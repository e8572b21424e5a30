"""A backup, a restore and a drain with 1 GB of data: beside restic by hand, and beside a stop, rsync and a start. Needs root."""

import json
import os
import statistics
import time
from collections import defaultdict
from collections.abc import Callable
from pathlib import Path

import proc
import trial
from builds import EXTRAS, shell, start, start_nodes
from cluster import REGROW, until
from containers import run
from figures import PeerTable, version
from trial import Figures

TITLE = "Backups and moves of data"
RESTIC = EXTRAS / "restic/bin/restic"
FILE_BYTES = 1 << 20
# It notes how long it did not run, and keeps changing one file.
SCRIPT = """trap 'date +%s.%N >state/stopped; exit' TERM
[ ! -e state/stopped ] || echo $(cat state/stopped) $(date +%s.%N) >state/pause
while date >state/clock; do sleep 0.05; done
"""


def seconds(work: Callable[[], object]) -> float:
    os.sync()
    began = time.monotonic()
    work()
    return time.monotonic() - began


def write_files(folder: Path, count: int) -> None:
    folder.mkdir(exist_ok=True)
    for number in range(count):
        (folder / f"file{number}").write_bytes(os.urandom(FILE_BYTES))


def state_on(node: str) -> Path:
    return Path(f"{node}-files/shop/shared/state")


def deploy_app(files: int) -> None:
    """It starts on n2, and may use n3."""
    os.environ.update(REGROW_DATA="n1", REGROW_CACHE=str(Path("cache").resolve()))
    os.environ["PATH"] = f"{RESTIC.parent}:{os.environ['PATH']}"
    Path().chmod(0o755)
    start_nodes(REGROW)
    Path("shop").mkdir()
    Path("shop/run.sh").write_text(SCRIPT)
    for nodes in (["n2"], ["n2", "n3"]):
        group = {"command": ["sh", "run.sh"], "data": ["state"], "drain": "0s", "placement": {"nodes": nodes}}
        Path("shop/regrow.yaml").write_text(json.dumps({"app": "shop", "groups": {"web": group}}))
        run(REGROW, "deploy", "-C", "shop")
    write_files(state_on("n2"), files)


def backup(*words: str) -> str:
    return str(run(REGROW, "backup", "--app", "shop", *words))


def agents_mb() -> float:
    return float(sum(proc.memory_mb(pid, "Anonymous") for pid in proc.with_argument("--gossip")))


def by_regrow(files: int) -> Figures:
    deploy_app(files)
    first = seconds(lambda: backup("now"))
    until("it is verified", lambda: "verified," in backup("ls"), 0.5)
    write_files(state_on("n2"), files // 100)
    later = seconds(lambda: backup("now"))
    restore = seconds(lambda: backup("restore", "--yes"))
    return {"first": [first], "later": [later], "restore": [restore], "memory": [agents_mb()]}


def by_restic(files: int) -> Figures:
    os.environ.update(RESTIC_REPOSITORY="repository", RESTIC_PASSWORD="password", RESTIC_CACHE_DIR="cache")
    write_files(Path("state"), files)
    first = seconds(lambda: shell(f"{RESTIC} init && {RESTIC} backup state"))
    write_files(Path("state"), files // 100)
    later = seconds(lambda: shell(f"{RESTIC} backup state"))
    restore = seconds(lambda: shell(f"{RESTIC} restore latest --target restored && sync -f restored"))
    return {"first": [first], "later": [later], "restore": [restore]}


def move_by_hand() -> None:
    shell("ssh-keygen -qt ed25519 -N '' -f key; mkdir /run/sshd")
    key = Path("key").resolve()
    start("ip", "netns", "exec", "n3", "/usr/sbin/sshd", "-Df", "/dev/null", "-h", key, "-oStrictModes=no", f"-oAuthorizedKeysFile={key}.pub")
    ssh = f"ssh -F /dev/null -i {key} -oStrictHostKeyChecking=no -oUserKnownHostsFile=/dev/null"
    until("sshd responds", lambda: start(*ssh.split(), "10.78.0.3", "true").wait() == 0, 0.2)
    run(REGROW, "group", "scale", "shop-web", "0", "--wait", "1m")
    run("rsync", "-a", "--mkpath", "-e", ssh, f"{state_on('n2')}/", f"10.78.0.3:{state_on('n3').resolve()}/")
    run(REGROW, "group", "move", "shop-web-0", "--to", "n3", "--yes")
    run(REGROW, "group", "scale", "shop-web", "1")


def pause(files: int, is_by_hand: bool) -> Figures:
    deploy_app(files)
    os.sync()
    if is_by_hand:
        move_by_hand()
    else:
        run(REGROW, "node", "drain", "n2", "--with-data")
    note = state_on("n3") / "pause"
    stopped, started = map(float, until("it runs again", lambda: note.exists() and note.read_text().split()))
    return {"pause": [started - stopped]}


def section(quick: bool) -> str:
    files, rounds = (100, 1) if quick else (1000, 3)
    ours: Figures = defaultdict(list)
    theirs: Figures = defaultdict(list)
    for _ in range(rounds):
        for figures, measure, numbers in [(ours, by_regrow, []), (theirs, by_restic, []), (ours, pause, [False]), (theirs, pause, [True])]:
            for key, values in trial.run(measure, files, *numbers).items():
                figures[key] += values
    small = trial.run(by_regrow, files // 10)
    table = PeerTable(f"{files} files of 1 MiB", "by hand")
    for key, label, factor in [
        ("first", "the first backup, s", 1.2),
        ("later", "a backup after 1 % has changed, s", 1.2),
        ("restore", "a restore, s", 1.2),
        ("pause", "the app's pause in a drain, s", 0.2),
    ]:
        table.compare(label, "{:.1f}", ours[key], theirs[key], round(factor * statistics.median(theirs[key]), 1))
    table.compare("memory of the three agents, beside that with a tenth of the data, MB", "{:.0f}", ours["memory"], small["memory"])
    return f"{version(RESTIC, 'version').split(' compiled')[0]}.\n\n{table}"
