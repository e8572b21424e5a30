"""The web page of 1,000 instances: one load, and 50 open pages."""

import os
import select
import signal
import socket
import statistics
import time

from cluster import Cluster, Local, until
from figures import Table, spread
from proc import cpu_ms_since, cpu_s, thread_times_ns

TITLE = "The web page"
GROUPS, SIZE = 20, 50
KILL_EVERY_S = 5


def load_ms(cluster, path):
    connection = Local(str(cluster.folder / "data/regrow.sock"))
    before = thread_times_ns(cluster.agent.pid)
    connection.request("GET", path)
    if connection.getresponse().read().count(b"healthy") < GROUPS * SIZE:
        raise SystemExit(f"{path} does not show all instances")
    return cpu_ms_since(cluster.agent.pid, before)


def open_page(cluster, path):
    page = socket.socket(socket.AF_UNIX)
    page.connect(str(cluster.folder / "data/regrow.sock"))
    page.sendall(f"GET {path} HTTP/1.1\r\nhost: localhost\r\naccept: text/event-stream\r\n\r\n".encode())
    if not page.recv(4096).startswith(b"HTTP/1.1 200"):
        raise SystemExit(f"{path} is refused")
    return page


def percent(cluster, pages, rounds, victims):
    """Of one core, while the pages are read."""
    before, start = cpu_s(cluster.agent.pid), time.monotonic()
    for number in range(1, rounds + 1):
        if victims:
            os.kill(victims.pop(), signal.SIGKILL)
        while time.monotonic() < start + number * KILL_EVERY_S:
            if not all(page.recv(1 << 20) for page in select.select(pages, [], [], 0.1)[0]):
                raise SystemExit("a stream has ended")
    return (cpu_s(cluster.agent.pid) - before) * 100 / (time.monotonic() - start)


def section(quick):
    """The section of RESULTS.md."""
    groups = "".join(f"  g{n}: {{size: {SIZE}, command: [sleep, 3600]}}\n" for n in range(GROUPS))
    cluster, rounds = Cluster(f"cluster: bench\ngroups:\n{groups}"), 2 if quick else 4
    try:
        until("all run", lambda: (cluster.status() or {}).get("health") == "healthy", 2)
        loads = [(time.sleep(6) or load_ms(cluster, "/api/status"), load_ms(cluster, "/")) for _ in range(rounds)]
        victims = [instance["pid"] for instance in cluster.instances("g1")]
        paths = ["/"] * 30 + [f"/ui/instance/g{n}-0" for n in range(20)]
        costs = []
        for kills in (None, victims):
            # What follows from a kill takes 10 s to settle.
            percent(cluster, [], 2 if kills else 1, kills)
            without = percent(cluster, [], rounds, kills)
            pages = [open_page(cluster, path) for path in paths]
            costs.append((percent(cluster, pages, rounds, kills), without))
            for page in pages:
                page.close()
    finally:
        cluster.close()
    status, overview = zip(*loads)
    table = Table("processor time of the agent, 1,000 instances", "measured", "beside", "ratio", "wanted", "met")
    median = statistics.median(overview)
    table.row("a load of the overview, ms", spread(overview, "{:.1f}"), f"`/api/status`: {spread(status, '{:.1f}')}",
              f"{median / statistics.median(status):.2f}", "< 200", median < 200)
    for text, (cost, without) in zip(("at rest", f"with a kill every {KILL_EVERY_S} s"), costs):
        table.row(f"50 open pages {text}, % of a core", f"{cost:.1f}", f"no page: {without:.1f}", f"{cost / without:.2f}",
                  "< 5 more", cost - without < 5)
    return f"\n\n{table}\n"
