"""Nomad as a peer. Run it only in a network namespace: it has its usual ports."""

import json
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from cluster import until
from figures import version

NOMAD = "/usr/local/lib/regrow-tests/nomad/bin/nomad"
AGENT = """
name = "{name}"
data_dir = "{folder}/{name}"
bind_addr = "{address}"
advertise {{ http = "{address}" rpc = "{address}" serf = "{address}" }}
disable_update_check = true
consul {{ auto_advertise = false server_auto_join = false client_auto_join = false }}
server {{ enabled = {is_server} bootstrap_expect = {quorum} server_join {{ retry_join = {others} retry_interval = "1s" }} }}
client {{
  enabled = {is_client}
  servers = {servers}
  network_interface = "{interface}"
  cpu_total_compute = 100000
  memory_total_mb = 100000
  gc_max_allocs = 2000
  options = {{
    "driver.allowlist" = "raw_exec,mock_driver"
    "fingerprint.denylist" = "consul,vault,env_aws,env_azure,env_digitalocean,env_gce"
  }}
}}
plugin "raw_exec" {{ config {{ enabled = true }} }}
telemetry {{ prometheus_metrics = true publish_allocation_metrics = true collection_interval = "15s" }}
"""
HAPROXY = """global
    stats socket unix@ADMIN mode 600 level admin expose-fd listeners
defaults
    mode http
    timeout connect 300ms
    timeout client 10s
    timeout server 2s
    option redispatch 1
listen web
    bind *:8080
{{ range nomadService "web" }}
    server {{ .AllocID }} {{ .Address }}:{{ .Port }}
{{ end }}
"""
# HAProxy's own master drops a signal that comes during a reload.
RELOADER = """reload() { haproxy -D -n 100 -f local/haproxy.cfg -p pid -sf $(cat pid); }
trap reload USR2; reload; sleep infinity & while :; do wait; done"""
# Its API has durations in nanoseconds.
MS = 1_000_000


def release() -> str:
    return str(version(NOMAD, "version"))


def agent(folder: Path, name: str, address: str = "127.0.0.1", servers: Sequence[str] = ("127.0.0.1",)) -> list[str]:
    """The command of an agent. On loopback it is both server and client."""
    is_alone, is_server, path = address == "127.0.0.1", address in servers, folder / f"{name}.hcl"
    others = [it for it in servers if is_server and it != address]
    path.write_text(AGENT.format(name=name, folder=folder, address=address, interface="lo" if is_alone else "eth0",
                                 servers=json.dumps(servers), others=json.dumps(others), quorum=len(servers),
                                 is_server=json.dumps(is_server), is_client=json.dumps(is_alone or not is_server)))
    return ["env", f"TMPDIR={folder}", NOMAD, "agent", f"-config={path}"]


@contextmanager
def node(groups: list[dict[str, Any]]) -> Iterator[int]:
    """One agent in the folder of a trial. Returns its process id. Its tasks end with the trial."""
    with open("nomad.log", "wb") as log, subprocess.Popen(agent(Path.cwd(), "n1"), stdout=log, stderr=log) as process:
        try:
            submit(groups)
            yield process.pid
        finally:
            process.kill()


@contextmanager
def removing_cgroups() -> Iterator[None]:
    """A killed agent leaves a cgroup for each task. This removes the new ones, if they are empty."""
    def cgroups() -> set[Path]:
        return {it for pattern in ("nomad*/**/", "*/nomad*/**/") for it in Path("/sys/fs/cgroup").glob(pattern)}

    before = cgroups()
    try:
        yield
    finally:
        for cgroup in sorted(cgroups() - before, reverse=True):
            with suppress(OSError):
                cgroup.rmdir()


def prepare() -> None:
    """At its very first start, the client asks before the server has its keys, and then waits for half a minute."""
    with node([]):
        until("Nomad has keys", lambda: "initialized keyring" in Path("nomad.log").read_text())


def group(name: str, size: int, command: Sequence[object], **task: Any) -> dict[str, Any]:
    config = {"command": command[0], "args": list(map(str, command[1:]))}
    return {"Name": name, "Count": size, "EphemeralDisk": {"SizeMB": 110},
            "Tasks": [{"Name": name, "Driver": "raw_exec", "Config": config, "Resources": {"CPU": 50, "MemoryMB": 64}, **task}]}


def pretended(name: str, size: int, **task: Any) -> dict[str, Any]:
    """Tasks of Nomad's mock driver, which start no process. Beside a real task run 50 MB of Nomad's own."""
    mock = {"Driver": "mock_driver", "Config": {"run_for": "1h"}, "LogConfig": {"Disabled": True, "MaxFiles": 1, "MaxFileSizeMB": 1}}
    return group(name, size, ["true"], **mock, **task) | {"EphemeralDisk": {"SizeMB": 10}}


def on_node(name: str, operand: str = "=") -> dict[str, Any]:
    return {"Constraints": [{"LTarget": "${node.unique.name}", "Operand": operand, "RTarget": name}]}


def restarts(delay_ms: int) -> dict[str, int]:
    return {"Attempts": 1000, "Delay": delay_ms * MS, "Interval": 3_600_000 * MS}


def web(size: int, command: Sequence[object], check: dict[str, str], restart_ms: int = 1) -> dict[str, Any]:
    """Instances of the service `web`, with a check each second."""
    service = {"Name": "web", "Provider": "nomad", "PortLabel": "web", "Checks": [{"Interval": 1000 * MS, "Timeout": 1000 * MS, **check}]}
    environment = {"ADDRESS": "${NOMAD_IP_web}", "PORT": "${NOMAD_PORT_web}", "INSTANCE": "${NOMAD_ALLOC_ID}"}
    return group("web", size, command, Services=[service], Env=environment) | {
        "Networks": [{"DynamicPorts": [{"Label": "web"}]}],
        "Spreads": [{"Attribute": "${node.unique.name}", "Weight": 100}],
        "RestartPolicy": restarts(restart_ms),
        "ReschedulePolicy": {"Delay": 5000 * MS, "DelayFunction": "constant", "Unlimited": True},
    }


def proxy(admin: Path, routes: int = 1) -> dict[str, Any]:
    """HAProxy for `web` on the node `n1`, reloaded without any wait. Each other route has one fixed server."""
    rules = "".join(f"    use_backend r{n} if {{ req.hdr(host) r{n}.test }}\n" for n in range(1, routes))
    backends = "".join(f"backend r{n}\n    server only 127.0.0.1:1\n" for n in range(1, routes))
    text = HAPROXY.replace("ADMIN", str(admin)) + rules + backends
    template = {"EmbeddedTmpl": text, "DestPath": "local/haproxy.cfg", "ChangeMode": "signal", "ChangeSignal": "SIGUSR2", "Splay": 0,
                "Wait": {"Min": 0, "Max": 0}}
    # A signal during its start ends it.
    return group("proxy", 1, ["sh", "-c", RELOADER], Templates=[template]) | on_node("n1") | {"RestartPolicy": restarts(1000)}


def submit(groups: list[dict[str, Any]], server: str = "127.0.0.1", within: Sequence[str] = ()) -> None:
    """Makes a job of each group, as soon as the server answers. `within`: the command that enters its namespace."""
    command = [*within, "curl", "-fsS", "--noproxy", "*", "-d@-", f"http://{server}:4646/v1/jobs"]
    for it in groups:
        job = json.dumps({"Job": {"ID": it["Name"], "TaskGroups": [it]}}).encode()
        until("Nomad takes the job", lambda: not subprocess.run(command, input=job, capture_output=True, check=False).returncode)
