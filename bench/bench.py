"""Measures Regrow, section by section, and writes bench/RESULTS.md. See bench/README.md.

`bench.py [SECTION …]`: those only; the others keep what they have.
"""

import importlib
import os
import platform
import re
import sys
import time
from pathlib import Path

from cluster import EXAMPLES, REGROW, ROOT
from figures import version

RESULTS = ROOT / "bench/RESULTS.md"
# Modules beside this one, each with a TITLE and `section(quick)`, in the order of the page.
SECTIONS = ["first_run", "loop", "routes", "deploy", "readers", "containers", "scrape", "page", "node_death", "workers",
            "engine", "etcd", "gossip", "jobs", "inventory", "logs", "registry", "redis_proxy", "redis_migrate"]
HEAD = """# Results

Written by `make bench`. All figures of Regrow are of the build that is packaged. [Measuring](README.md) has the method of each section.
"""


def machine():
    cpuinfo = Path("/proc/cpuinfo").read_text().splitlines()
    cpu = next((line.split(":")[1].strip() for line in cpuinfo if line.startswith("model name")), platform.machine())
    return (f"{time.strftime('%Y-%m-%d')}, {os.cpu_count()} cores ({cpu}), Linux {platform.release()}, "
            f"Regrow {version(REGROW, '--version').split(maxsplit=1)[-1]}.")


def main():
    there = [name for name in SECTIONS if (ROOT / f"bench/{name}.py").exists()]
    asked = sys.argv[1:] or there
    if unknown := sorted(set(asked) - set(there)):
        raise SystemExit(f"bench.py: no section {', '.join(unknown)}: there are {', '.join(there)}")
    quick = bool(os.environ.get("QUICK"))
    publish = not quick and "debug" not in (*REGROW.parts, *EXAMPLES.parts)
    text = RESULTS.read_text() if RESULTS.exists() else ""
    written = dict(re.findall(r"^## (.*)\n\n((?:(?!## ).*\n)*)", text, re.MULTILINE))
    modules = [importlib.import_module(name) for name in there]
    for module in modules:
        if module.__name__ not in asked:
            continue
        print(f"-- {module.__name__}", flush=True)
        start = time.monotonic()
        body = module.section(quick)
        print(f"-- {module.__name__}: {time.monotonic() - start:.0f} s", flush=True)
        if not publish:
            print("-- RESULTS.md is unchanged: it takes only full runs of optimised builds", flush=True)
            continue
        written[module.TITLE] = f"{machine()} {body}"
        # At once: a section that fails later takes nothing with it.
        sections = [f"## {one.TITLE}\n\n{written[one.TITLE].strip()}\n" for one in modules if one.TITLE in written]
        RESULTS.write_text("\n".join([HEAD, *sections]))


if __name__ == "__main__":
    main()
