"""The web page of 1,000 instances: one load, and 50 open pages, beside the requests of Nomad's page."""

import http.client
import json
import os
import select
import signal
import socket
import statistics
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager, suppress

import nomad
import trial
from cluster import Cluster, Local, get, until
from figures import PeerTable
from proc import cpu_ms_since, cpu_s, thread_times_ns, with_argument
from trial import Figures

TITLE = "The web page"
GROUPS, SIZE = 20, 50
OVERVIEWS = 30
KILL_EVERY_S = 5
# Regrow takes a new snapshot for a load after this time.
SNAPSHOT_S = 6
# Tells the instances that are killed from the others.
VICTIM = ["sleep", "3601"]
# The label of each figure, and its limit for Regrow.
ROWS: dict[str, tuple[str, float | None]] = {
    "load": ("a load of the overview, ms", 200),
    "rest": ("at rest without a page, % of a core", None),
    "rest_pages": ("the same with 50 open pages", 5),
    "kills": (f"with a kill every {KILL_EVERY_S} s without a page, % of a core", None),
    "kills_pages": ("the same with 50 open pages", 5),
}


def load_ms(agent: int, load: Callable[[], bytes], word: bytes) -> float:
    time.sleep(SNAPSHOT_S)
    before = thread_times_ns(agent)
    if load().count(word) < GROUPS * SIZE:
        raise SystemExit("the overview does not show all instances")
    return cpu_ms_since(agent, before)


def percent(agent: int, rounds: int, has_kills: bool) -> float:
    before, start = cpu_s(agent), time.monotonic()
    for _ in range(rounds):
        if has_kills:
            os.kill(min(with_argument(VICTIM[-1])), signal.SIGKILL)
        time.sleep(KILL_EVERY_S)
    return float(cpu_s(agent) - before) * 100 / (time.monotonic() - start)


def costs(agent: int, rounds: int, open_pages: Callable[[], AbstractContextManager[None]]) -> Figures:
    figures = {}
    for key, has_kills in (("rest", False), ("kills", True)):
        # What follows from a kill takes 10 s to settle.
        percent(agent, 2 if has_kills else 1, has_kills)
        figures[key] = [percent(agent, rounds, has_kills)]
        with open_pages():
            time.sleep(1)
            figures[f"{key}_pages"] = [percent(agent, rounds, has_kills)]
    return figures


@contextmanager
def event_streams(cluster: Cluster) -> Iterator[None]:
    def read() -> None:
        while is_open and all(page.recv(1 << 20) for page in select.select(pages, [], [], 0.1)[0]):
            pass

    with ExitStack() as stack:
        pages, is_open = [], True
        for path in ["/"] * OVERVIEWS + [f"/ui/instance/g{n}-0" for n in range(GROUPS)]:
            pages.append(page := stack.enter_context(socket.socket(socket.AF_UNIX)))
            page.connect(str(cluster.folder / "data/regrow.sock"))
            page.sendall(f"GET {path} HTTP/1.1\r\nhost: localhost\r\naccept: text/event-stream\r\n\r\n".encode())
            if not page.recv(4096).startswith(b"HTTP/1.1 200"):
                raise SystemExit(f"{path} is refused")
        reader = threading.Thread(target=read, daemon=True)
        reader.start()
        yield
        if not reader.is_alive():
            raise SystemExit("a stream has ended")
        is_open = False
        reader.join()


@contextmanager
def blocking_queries(paths: list[str]) -> Iterator[None]:
    def follow(connection: http.client.HTTPConnection, path: str) -> None:
        index = 0
        with suppress(OSError, http.client.HTTPException):
            while True:
                connection.request("GET", f"{path}?index={index}")
                response = connection.getresponse()
                response.read()
                index = int(response.headers["x-nomad-index"])

    connections = [http.client.HTTPConnection("127.0.0.1", 4646) for _ in paths]
    readers = [threading.Thread(target=follow, args=it, daemon=True) for it in zip(connections, paths)]
    for reader in readers:
        reader.start()
    yield
    if not all(reader.is_alive() for reader in readers):
        raise SystemExit("a blocking query has failed")
    for connection in connections:
        connection.sock.shutdown(socket.SHUT_RDWR)


def measure_regrow(rounds: int) -> Figures:
    def overview() -> bytes:
        connection = Local(cluster.folder / "data/regrow.sock")
        connection.request("GET", "/")
        return connection.getresponse().read()

    groups = {f"g{n}": {"size": SIZE, "command": VICTIM if n == 1 else ["sleep", "3600"]} for n in range(GROUPS)}
    with closing(Cluster(json.dumps({"cluster": "bench", "groups": groups}))) as cluster:
        until("all run", lambda: (cluster.status() or {}).get("health") == "healthy", 2)
        loads = [load_ms(cluster.agent.pid, overview, b"healthy") for _ in range(rounds)]
        return {"load": loads} | costs(cluster.agent.pid, rounds, lambda: event_streams(cluster))


def measure_nomad(rounds: int) -> Figures:
    def allocations() -> bytes:
        return get(4646, "/v1/allocations?task_states=false")

    running = b'"ClientStatus":"running"'
    victims = nomad.group("victim", 2, VICTIM) | {"RestartPolicy": nomad.restarts(1000)}
    nomad.prepare()
    with nomad.node([victims, *(nomad.pretended(f"g{n}", SIZE) for n in range(GROUPS))]) as agent:
        while (count := allocations().count(running)) < GROUPS * SIZE + 2:
            until("more allocations run", lambda: allocations().count(running) > count, 2)
        # Its deployments should have ended.
        time.sleep(15)
        one_of_each = {it["JobID"]: f"/v1/allocation/{it['ID']}" for it in json.loads(allocations()) if it["JobID"] != "victim"}
        loads = [load_ms(agent, allocations, running) for _ in range(rounds)]
        return {"load": loads} | costs(agent, rounds, lambda: blocking_queries(["/v1/jobs/statuses"] * OVERVIEWS + [*one_of_each.values()]))


def section(quick: bool) -> str:
    ours, theirs = (trial.run(measure, 1 if quick else 4) for measure in (measure_regrow, measure_nomad))
    table = PeerTable(f"processor time of the agent, {GROUPS * SIZE:,} instances", "Nomad")
    for key, (label, limit) in ROWS.items():
        # Open pages may add so much.
        if limit and key.endswith("_pages"):
            limit += round(statistics.median(ours[key.removesuffix("_pages")]), 1)
        table.compare(label, "{:.1f}", ours[key], theirs[key], limit)
    return f"{nomad.release()}, whose tasks start no process here. Open pages may add 5 % of a core.\n\n{table}\n"
