"""Nomad as a peer. Run it only in a network namespace: it has its usual ports."""

import json
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from cluster import until

NOMAD = "/usr/local/lib/regrow-tests/nomad/bin/nomad"
AGENT = """
name = "{name}"
data_dir = "{folder}/{name}"
bind_addr = "{address}"
advertise {{ http = "{address}" rpc = "{address}" serf = "{address}" }}
disable_update_check = true
consul {{ auto_advertise = false server_auto_join = false client_auto_join = false }}
server {{ enabled = {is_server} bootstrap_expect = 1 }}
client {{
  enabled = {is_client}
  servers = ["{server}"]
  network_interface = "{interface}"
  cpu_total_compute = 10000
  gc_max_allocs = 1000
  options = {{
    "driver.allowlist" = "raw_exec"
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


def agent(folder: Path, name: str, address: str = "127.0.0.1", server: str = "127.0.0.1") -> list[str]:
    """The command of an agent. On loopback it is both server and client."""
    is_alone, path = address == "127.0.0.1", folder / f"{name}.hcl"
    path.write_text(AGENT.format(name=name, folder=folder, address=address, server=server, interface="lo" if is_alone else "eth0",
                                 is_server=json.dumps(address == server), is_client=json.dumps(is_alone or address != server)))
    return [NOMAD, "agent", f"-config={path}"]


def group(name: str, size: int, command: Sequence[object], **task: Any) -> dict[str, Any]:
    config = {"command": command[0], "args": list(map(str, command[1:]))}
    return {"Name": name, "Count": size, "EphemeralDisk": {"SizeMB": 110},
            "Tasks": [{"Name": name, "Driver": "raw_exec", "Config": config, "Resources": {"CPU": 50, "MemoryMB": 64}, **task}]}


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


def proxy(admin: Path) -> dict[str, Any]:
    """HAProxy for `web` on the node `n1`, reloaded without any wait."""
    template = {"EmbeddedTmpl": HAPROXY.replace("ADMIN", str(admin)), "DestPath": "local/haproxy.cfg", "ChangeMode": "signal",
                "ChangeSignal": "SIGUSR2", "Splay": 0, "Wait": {"Min": 0, "Max": 0}}
    command = ["sh", "-c", RELOADER]
    constraint = {"LTarget": "${node.unique.name}", "Operand": "=", "RTarget": "n1"}
    # A signal during its start ends it.
    return group("proxy", 1, command, Templates=[template]) | {"Constraints": [constraint], "RestartPolicy": restarts(1000)}


def submit(groups: list[dict[str, Any]], server: str = "127.0.0.1", within: Sequence[str] = ()) -> None:
    """Makes a job of each group, as soon as the server answers. `within`: the command that enters its namespace."""
    command = [*within, "curl", "-fsS", "--noproxy", "*", "-d@-", f"http://{server}:4646/v1/jobs"]
    for it in groups:
        job = json.dumps({"Job": {"ID": it["Name"], "TaskGroups": [it]}}).encode()
        until("Nomad takes the job", lambda: not subprocess.run(command, input=job, capture_output=True, check=False).returncode)
