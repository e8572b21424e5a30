"""What a fleet of workers costs its control nodes and each worker, at two sizes, and beside Nomad. See bench/README.md."""

import json
import os
import re
import signal
import statistics
import subprocess
import time
from contextlib import ExitStack
from typing import Any, Optional

import nomad
from cluster import until
from figures import Table, version
from hosts import CONTROL, Hosts
from nomad_fleet import NomadFleet
from proc import memory_mb, thread_times_ns
from routes import APP
from worker_fleet import Fleet, Real, Simulated

TITLE = "A fleet of workers"
PER_WORKER = 20
PLACEMENT_MAX_S = 600
# Longer than a lease, so that a worker which has not found another control node would be replaced.
AFTER_KILL_S = 20
# Long leases are renewed in waves that are so far apart. A window of another length would catch more or fewer by chance.
WINDOW_S = 13
WINDOWS = 4
# At rest the leader's processor time varies from second to second by about as much as one restart takes.
CRASHES_PER_S = 2
# The most that an unused connection of Nomad gets during a change of the server.
KEEP_ALIVE_BYTES = 48

# The label of each figure, its form, its limit, and the limit of its growth from the small fleet to the large one.
ROWS: dict[str, tuple[str, str, Optional[float], Optional[float]]] = {
    "placed": ("`apply` → 20 instances for each worker are healthy, s", "{:.1f}", 60, None),
    "restart_cpu": ("a restart: CPU of the leader's agent, ms", "{:.1f}", 10, 2),
    "restart_own": ("a restart: bytes to its worker", "{:,.0f}", None, 2),
    "restart_other": ("a restart: bytes to a worker that is not involved", "{:,.0f}", 0, None),
    "routed": ("a restart behind a route: bytes to each proxy", "{:,.0f}", None, 2),
    "rest_cpu": ("at rest: cores of the control nodes together (without etcd)", "{:.3f}", 0.2, None),
    "memory": ("at rest: the largest control node (without etcd), MB", "{:.0f}", 500, None),
    "moved": ("a control node is killed → its workers have another, s", "{:.1f}", None, None),
    "sessions": ("new sessions of all workers ÷ its workers", "{:.2f}", 1.5, None),
    "replaced": ("instances that were restarted meanwhile", "{:.0f}", 0, None),
    "requests": ("requests through its workers' proxies meanwhile", "{:,.0f}", None, None),
    "lost": ("lost of these", "{:.0f}", 0, None),
}


def place(fleet: Fleet) -> dict[str, float]:
    """Each group has a service and 20 instances, spread over the workers."""
    common = {"placement": {"nodes": ["role=worker"]}, "backoff": {"first": "1ms", "max": "1ms", "reset": "1ms"}}
    names = [f"g{n}" for n in range(len(fleet.workers))]
    groups: dict[str, Any] = {name: {"command": ["sleep", "3600"], "size": PER_WORKER, "service": name, **common} for name in names}
    service = {"checks": [{"tcp": True}]} if isinstance(fleet, Simulated) else {}
    if isinstance(fleet, Real):
        (fleet.folder / "app.cfg").write_text(APP)
        groups["web"] = {"command": ["haproxy", "-db", "-f", "app.cfg"], "size": 2, "check": "/", "domain": "localhost", **common}
    spec = {"cluster": "bench", "groups": groups, "services": dict.fromkeys(names, service)}
    (fleet.folder / "regrow.yaml").write_text(json.dumps(spec, indent=1))
    start = time.monotonic()
    fleet.regrow("apply")
    return until_placed(fleet, sum(group["size"] for group in groups.values()), start)


def until_placed(fleet: Hosts, count: int, start: float) -> dict[str, float]:
    while (healthy := fleet.healthy()) < count:
        if time.monotonic() > start + PLACEMENT_MAX_S:
            raise SystemExit(f"only {healthy} instances are healthy after {PLACEMENT_MAX_S} s")
        time.sleep(0.5)
    return {"placed": time.monotonic() - start}


def instances(fleet: Fleet) -> dict[str, Any]:
    return {it["id"]: it for group in fleet.status()["groups"] for it in group["instances"]}


def watch(fleet: Hosts, pids: list[int], seconds: int, crashing: Optional[str] = None) -> tuple[dict[int, float], dict[str, int]]:
    """The CPU seconds of processes and the bytes of workers, at rest or while instances of one worker crash."""
    received, times = fleet.received(), {pid: thread_times_ns(pid) for pid in pids}
    start = time.monotonic()
    for tick in range(seconds * CRASHES_PER_S):
        if crashing:
            fleet.crash(crashing)
        time.sleep(max(0, start + (tick + 1) / CRASHES_PER_S - time.monotonic()))
    cpu = {pid: sum(ns - times[pid].get(thread, 0) for thread, ns in thread_times_ns(pid).items()) / 1e9 for pid in pids}
    return cpu, {name: count - received[name] for name, count in fleet.received().items()}


def restart_costs(fleet: Hosts, leader_pid: int, worker: str, seconds: int) -> dict[str, float]:
    """Windows with and without crashes take turns, so that a machine whose speed drifts affects both alike."""
    extra_cpu, extra_bytes = 0.0, dict.fromkeys(fleet.workers, 0)
    for crashing in [None, worker, worker, None] * (WINDOWS // 2):
        cpu, received = watch(fleet, [leader_pid], seconds, crashing)
        sign = 1 if crashing else -1
        extra_cpu += sign * cpu[leader_pid]
        for name, count in received.items():
            extra_bytes[name] += sign * count
    crashes = WINDOWS * seconds * CRASHES_PER_S
    return {
        "restart_cpu": extra_cpu / crashes * 1000,
        "restart_own": extra_bytes.pop(worker) / crashes,
        # One heartbeat more or less in each window is two bytes for each crash.
        "restart_other": max(0, round(max(extra_bytes.values()) / crashes, -1)),
    }


def costs(fleet: Fleet, seconds: int) -> dict[str, float]:
    agents = {name: fleet.agents[name].pid for name in CONTROL}
    members = {name: fleet.pids_of(name, "etcd")[0] for name in CONTROL}
    leader = fleet.leader()
    # The leader also carries the reports of this one, which doubles its cost.
    worker = next((name for name, (control, _) in fleet.sessions().items() if control == leader), None)
    if worker is None:
        raise SystemExit(f"the leader {leader} has no worker, so a restart would seem to cost less than it can")
    time.sleep(2 * seconds)
    rest_cpu, _ = watch(fleet, [*agents.values(), *members.values()], WINDOWS * seconds)
    figures = {
        "rest_cpu": sum(rest_cpu.values()) / (WINDOWS * seconds),
        "rest_cpu_of_agents": sum(rest_cpu[pid] for pid in agents.values()) / (WINDOWS * seconds),
        "memory": max(memory_mb(agents[name]) + memory_mb(members[name]) for name in CONTROL),
        "memory_of_agents": max(map(memory_mb, agents.values())),
    } | restart_costs(fleet, agents[leader], worker, seconds)
    if isinstance(fleet, Real):
        figures["routed"] = routed_bytes(fleet, instances(fleet)["web-0"]["pid"])
    return figures


def routed_bytes(fleet: Hosts, pid: int) -> int:
    before = fleet.received()
    os.kill(pid, signal.SIGKILL)
    time.sleep(3)
    return min(count - before[name] for name, count in fleet.received().items())


def start_loads(fleet: Hosts, urls: dict[str, str]) -> list[subprocess.Popen[str]]:
    """Each of these workers asks its own proxy."""
    (fleet.folder / "pace.lua").write_text("function delay() return 20 end")
    wrk = ["wrk", "-t1", "-c2", f"-d{AFTER_KILL_S + 2}s", "-s", "pace.lua"]
    loads = [subprocess.Popen(fleet.within(name, *wrk, url), cwd=fleet.folder, stdout=subprocess.PIPE, text=True)
             for name, url in urls.items()]
    time.sleep(2)
    return loads


def count_requests(loads: list[subprocess.Popen[str]]) -> dict[str, float]:
    report = "".join(load.communicate()[0] for load in loads)
    if any(load.returncode for load in loads):
        raise SystemExit(f"wrk has failed, so lost requests cannot be counted:\n{report}")
    patterns = {"requests": r"(\d+) requests in", "lost": r"(?:connect|read|write|timeout|responses:) (\d+)"}
    return {key: sum(map(int, re.findall(pattern, report))) for key, pattern in patterns.items() if loads}


def lose_control_node(fleet: Fleet) -> dict[str, float]:
    before, sessions, lost = instances(fleet), fleet.sessions(), fleet.leader()
    orphans = [name for name, (control, _) in sessions.items() if control == lost]
    fleet.asked = next(name for name in CONTROL if name != lost)
    loads = start_loads(fleet, {name: "https://localhost/" for name in orphans if isinstance(fleet, Real)})
    start = time.monotonic()
    fleet.kill(lost)
    until("all have moved", lambda: sum(control != lost for control, _ in fleet.sessions().values()) == len(sessions), 0.2)
    figures = {"moved": time.monotonic() - start}
    time.sleep(AFTER_KILL_S)
    figures["sessions"] = sum(abs(count - sessions[name][1]) for name, (_, count) in fleet.sessions().items()) / len(orphans)
    figures["replaced"] = sum(it["incarnation"] != before[name]["incarnation"] for name, it in instances(fleet).items())
    return figures | count_requests(loads)


def lose_nomad_server(fleet: NomadFleet) -> dict[str, float]:
    """A client keeps connections to all servers. Its own server is the one that sends it the most."""
    before, leader = fleet.starts(), fleet.leader()
    connections = {name: fleet.connections(name) for name in fleet.workers}
    servers = {name: max(own, key=own.__getitem__)[1] for name, own in connections.items()}
    lost = leader if leader in servers.values() else statistics.mode(servers.values())
    orphans = [name for name, server in servers.items() if server == lost]
    fleet.asked = next(name for name in CONTROL if name != lost)
    loads = start_loads(fleet, {name: fleet.start_proxy(name) for name in orphans})
    known = {name: fleet.connections(name) for name in orphans}

    def has_moved(name: str) -> bool:
        return any(count > known[name].get(it, 0) + KEEP_ALIVE_BYTES for it, count in fleet.connections(name).items())

    start = time.monotonic()
    fleet.kill(lost)
    until("all have moved", lambda: all(map(has_moved, orphans)), 0.2)
    figures = {"moved": time.monotonic() - start}
    time.sleep(AFTER_KILL_S)
    figures["sessions"] = sum(len(fleet.connections(name).keys() - own) for name, own in connections.items()) / len(orphans)
    figures["replaced"] = len(fleet.starts() - before)
    return figures | count_requests(loads)


def measure(kind: type[Fleet], size: int, seconds: int) -> dict[str, float]:
    with ExitStack() as stack:
        fleet = kind(stack, size)
        return place(fleet) | costs(fleet, seconds) | lose_control_node(fleet)


def measure_nomad(size: int, seconds: int) -> dict[str, float]:
    with ExitStack() as stack:
        fleet = NomadFleet(stack, size)
        start = time.monotonic()
        figures = until_placed(fleet, fleet.submit(PER_WORKER), start)
        servers, leader = [fleet.agents[name].pid for name in CONTROL], fleet.leader()
        # Its deployments should have ended.
        time.sleep(max(15, 2 * seconds))
        rest_cpu, _ = watch(fleet, servers, WINDOWS * seconds)
        figures |= {"rest_cpu": sum(rest_cpu.values()) / (WINDOWS * seconds), "memory": max(map(memory_mb, servers))}
        figures |= restart_costs(fleet, fleet.agents[leader].pid, fleet.REAL, seconds) | {"routed": routed_bytes(fleet, fleet.routed_pid())}
        return figures | lose_nomad_server(fleet)


def cell(figures: dict[str, float], key: str, form: str) -> str:
    part = figures.get(f"{key}_of_agents")
    return form.format(figures[key]) + ("" if part is None else f" ({form.format(part)})")


def compare(title: str, kind: type[Fleet], sizes: tuple[int, int], seconds: int, clients: int, peer: dict[str, float]) -> str:
    """`peer`: Nomad's figures with so many `clients`."""
    small, large = (measure(kind, size, seconds) for size in sizes)
    table = Table(title, *(f"{size:,}" for size in sizes), "growth", f"Nomad, {clients}", "ratio", "wanted", "met")
    for key, (label, form, limit, growth) in ROWS.items():
        if key not in large:
            continue
        goals = {} if limit is None else {f"≤ {limit}": max(small[key], large[key]) <= limit}
        goals |= {} if growth is None else {f"growth ≤ {growth}": large[key] <= growth * small[key]}
        cells = [cell(small, key, form), cell(large, key, form), f"{large[key] / small[key]:.1f}" if small[key] else ""]
        cells += [cell(peer, key, form), f"{large[key] / peer[key]:.2f}" if peer[key] else ""]
        table.row(label, *cells, ", ".join(goals), all(goals.values()) if goals else "")
    return str(table)


def section(quick: bool) -> str:
    seconds = 1 if quick else WINDOW_S
    sizes = (3, 4) if quick else (4, 40)
    # Nomad has no waves of renewals, so shorter windows do.
    peer = measure_nomad(sizes[1], max(1, seconds // 2))
    simulated = compare("simulated workers", Simulated, (30, 60) if quick else (100, 1000), seconds, sizes[1], peer)
    real = compare("real agents, each with the proxy", Real, sizes, seconds, sizes[1], peer)
    return f"{version('etcd', '--version')}, {nomad.release()}. All nodes share the cores.\n\n{simulated}\n\n{real}"
