"""The first `make run`: from a fresh clone to the program, as a newcomer waits for it."""

import subprocess
import tempfile
import time

from cluster import ROOT

TITLE = "The first run"
# What `make run` builds, and beside it the optimised build of `make build`.
BUILDS = {"`make run`": [], "`make build`": ["--release"]}


def seconds(options):
    """Builds a fresh clone. The sources of other crates are there already: what they take depends on the network."""
    with tempfile.TemporaryDirectory(prefix="regrow-first-") as folder:
        subprocess.run(["git", "clone", "-q", ROOT, folder], check=True)
        subprocess.run(["cargo", "fetch", "-q", "--locked"], cwd=folder, check=True)
        start = time.monotonic()
        command = ["cargo", "build", "-q", "--locked", "-p", "regrow", "--target-dir", f"{folder}/target", *options]
        subprocess.run(command, cwd=folder, check=True)
        return time.monotonic() - start


def section(quick):
    """The section of RESULTS.md."""
    rows = ["| from a fresh clone | minutes |", "|---|---|"]
    for name, options in BUILDS.items():
        if quick and options:
            continue
        minutes, rest = divmod(round(seconds(options)), 60)
        rows.append(f"| {name} | {minutes}:{rest:02} |")
    return "Compiling on an idle machine, without downloads.\n\n" + "\n".join(rows) + "\n"
