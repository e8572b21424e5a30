"""An inventory of 10,000 hosts, beside Ansible reading the same hosts from its own file."""

import json
import os
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

from cluster import REGROW
from figures import Table, spread

TITLE = "Inventories"
HOSTS = 10_000


def run(folder, *command):
    """Its time in ms, and its output."""
    environment = os.environ | {"XDG_CACHE_HOME": folder, "LC_ALL": "C.UTF-8"}
    start = time.monotonic()
    done = subprocess.run(command, cwd=folder, env=environment, input=b"", capture_output=True, check=True)
    took = (time.monotonic() - start) * 1000
    if len(json.loads(done.stdout)["_meta"]["hostvars"]) != HOSTS:
        raise SystemExit(f"{command[0]} does not list all hosts")
    return took, done.stdout


def section(quick):
    """The section of RESULTS.md."""
    hosts = [(f"g{n // 100}", f"h{n}", f"10.0.{n // 250}.{n % 250}") for n in range(HOSTS)]
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "hosts.csv").write_text(
            "group,name,ip,user,port\n" + "".join(f"{group},{name},{ip},ops,22\n" for group, name, ip in hosts))
        Path(folder, "hosts.ini").write_text("".join(
            f"[{group}]\n{name} ansible_host={ip} ansible_user=ops ansible_port=22\n" for group, name, ip in hosts))
        runs = [run(folder, REGROW, "inventory", "--from", "hosts.csv", "--list") for _ in range(3 if quick else 15)]
        theirs, _ = run(folder, "ansible-inventory", "-i", "hosts.ini", "--list")
    ours, outputs = zip(*runs)
    if len(set(outputs)) != 1:
        raise SystemExit("regrow inventory does not print the same each time")
    table = Table("10,000 hosts in 100 groups", "Regrow, from CSV", "Ansible, from INI", "ratio", "wanted", "met")
    median = statistics.median(ours)
    table.row("`inventory --list`, whole process, ms", spread(ours, "{:.0f}"), f"{theirs:,.0f}", f"{median / theirs:.3f}",
              "< 150 ms", median < 150)
    return f"Ansible does more: it also looks for each host's files of variables.\n\n{table}\n"
