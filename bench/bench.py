"""Measures Regrow, section by section, and writes bench/RESULTS.md. See bench/README.md.

`bench.py [SECTION …]`: those only; the others keep what they have.
"""

import importlib
import os
import platform
import sys
import tempfile
import time
import traceback
from pathlib import Path

import nomad
from cluster import REGROW, ROOT
from figures import version

# Modules beside this one, each with a TITLE and `section(quick)`, in the order of the page.
SECTIONS = ["loop", "routes", "network", "deploy", "builds", "readers", "containers", "sandbox", "backups", "databases", "page", "app_page",
            "node_death", "workers", "etcd", "gossip", "jobs", "inventory", "logs", "shipping", "registry", "redis_proxy", "redis_migrate"]
# These need other builds than that of the packaged program. They run only when they are named.
PARTS = ["first_run", "planners", "engine", "last_release"]
# The disk is quiet when no sync has taken so long, for so long.
SLOW_SYNC_S, QUIET_S = 0.03, 3
QUIET_WAIT_MAX_S = 90


def machine():
    cpuinfo = Path("/proc/cpuinfo").read_text().splitlines()
    cpu = next((line.split(":")[1].strip() for line in cpuinfo if line.startswith("model name")), platform.machine())
    return (f"{time.strftime('%Y-%m-%d')}, {os.cpu_count()} cores ({cpu}), Linux {platform.release()}, "
            f"Regrow {version(REGROW, '--version').split(maxsplit=1)[-1]}.")


def wait_for_quiet_disk() -> None:
    """A section may delete gigabytes. While the disk discards their blocks, a sync can take a hundred times as long."""
    os.sync()
    with tempfile.TemporaryFile(buffering=0) as file:
        start = quiet_since = time.monotonic()
        while (before := time.monotonic()) < quiet_since + QUIET_S:
            if before > start + QUIET_WAIT_MAX_S:
                print(f"-- the disk is still busy after {QUIET_WAIT_MAX_S} s", flush=True)
                return
            file.write(b"probe")
            os.fdatasync(file.fileno())
            if time.monotonic() - before > SLOW_SYNC_S:
                quiet_since = time.monotonic()
            time.sleep(0.05)


def publish(name: str, body: str) -> None:
    """Replaces one section of its page."""
    names, page = (PARTS, ROOT / "bench/PARTS.md") if name in PARTS else (SECTIONS, ROOT / "bench/RESULTS.md")
    head, *sections = page.read_text().split("\n## ")
    titles = {it: importlib.import_module(it).TITLE for it in names}
    written = dict(it.split("\n", 1) for it in sections) | {titles[name]: f"{machine()} {body}".replace(" \n", "\n")}
    page.write_text("\n## ".join([head, *(f"{it}\n\n{written[it].strip()}\n" for it in titles.values() if it in written)]))


def main() -> None:
    asked, quick, failed = sys.argv[1:] or SECTIONS, bool(os.environ.get("QUICK")), []
    if unknown := sorted(set(asked) - set(SECTIONS + PARTS)):
        raise SystemExit(f"bench.py: no section {', '.join(unknown)}: there are {', '.join(SECTIONS + PARTS)}")
    for name in asked:
        print(f"-- {name}", flush=True)
        wait_for_quiet_disk()
        start = time.monotonic()
        try:
            with nomad.removing_cgroups():
                body = importlib.import_module(name).section(quick)
        except (Exception, SystemExit):
            # An hour of other sections should not be lost with it.
            traceback.print_exc()
            failed.append(name)
            continue
        print(f"-- {name}: {time.monotonic() - start:.0f} s", flush=True)
        if quick or "debug" in REGROW.parts:
            print("-- not written: the pages take only full runs of optimised builds", flush=True)
        else:
            publish(name, body)
    if failed:
        raise SystemExit(f"bench.py: these sections failed, and keep their old figures: {', '.join(failed)}")


if __name__ == "__main__":
    main()
