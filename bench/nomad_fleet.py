"""Three servers of Nomad, and their clients."""

import json
import os
import re
import signal
import subprocess
from contextlib import ExitStack
from typing import Any

import nomad
from cluster import until
from hosts import CONTROL, Hosts, namespace
from routes import APP

RPC_PORT = 4647


class NomadFleet(Hosts):
    # Only the tasks of this client are processes: 800 would take 40 GB.
    REAL = "w0"

    def __init__(self, stack: ExitStack, size: int) -> None:
        super().__init__(stack, size)
        for name, address in CONTROL.items():
            self.start(name, address)
        until("Nomad has keys", lambda: any("initialized keyring" in (self.folder / f"{it}.log").read_text() for it in CONTROL), 0.2)
        for name, address in self.workers.items():
            self.add_host(name, address)
            self.start(name, address)
        until("all clients are there", lambda: sum(it["Status"] == "ready" for it in self.get("nodes")) == size, 1)

    def start(self, name: str, address: str) -> None:
        # `ip netns exec` would hide the cgroups.
        within = ["nsenter", f"--net=/run/netns/{namespace(name)}", "unshare", "--mount"]
        with open(self.folder / f"{name}.log", "ab") as log:
            self.agents[name] = subprocess.Popen([*within, *nomad.agent(self.folder, name, address, [*CONTROL.values()])],
                                                 stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def submit(self, per_worker: int) -> int:
        """Groups with a service each, and on each client a template of the service `web`. Returns the number of tasks."""
        def with_service(group: dict[str, Any]) -> dict[str, Any]:
            service = {"Name": group["Name"], "Provider": "nomad", "PortLabel": "main"}
            group["Tasks"][0]["Services"] = [service]
            return group | {"Networks": [{"DynamicPorts": [{"Label": "main"}]}], "RestartPolicy": nomad.restarts(1)}

        spread = {"Spreads": [{"Attribute": "${node.unique.name}", "Weight": 100}]}
        template = {"EmbeddedTmpl": nomad.HAPROXY, "DestPath": "local/haproxy.cfg", "ChangeMode": "noop"}
        (self.folder / "app.cfg").write_text(APP)
        listener = {"ADDRESS": "${NOMAD_IP_main}", "PORT": "${NOMAD_PORT_main}"}
        groups = [
            with_service(nomad.group("g0", per_worker, ["sleep", 3600])) | nomad.on_node(self.REAL),
            *(with_service(nomad.pretended(f"g{n}", per_worker)) | nomad.on_node(self.REAL, "!=") | spread for n in range(1, len(self.workers))),
            with_service(nomad.group("web", 2, ["haproxy", "-db", "-f", self.folder / "app.cfg"], Env=listener)) | nomad.on_node(self.REAL),
            nomad.pretended("proxy", len(self.workers), Templates=[template]) | {"Constraints": [{"Operand": "distinct_hosts"}]},
        ]
        nomad.submit(groups, CONTROL[self.asked], self.within("hub"))
        return sum(group["Count"] for group in groups)

    def get(self, path: str) -> Any:
        return json.loads(self.run("hub", "curl", "-fsS", "--noproxy", "*", f"http://{CONTROL[self.asked]}:4646/v1/{path}"))

    def leader(self) -> str:
        leader = self.get("status/leader")
        return next(name for name, address in CONTROL.items() if leader == f"{address}:{RPC_PORT}")

    def connections(self, worker: str) -> dict[tuple[str, str], int]:
        """The bytes that a client has got on each connection, by its own port and the server's name."""
        servers = {address: name for name, address in CONTROL.items()}
        sockets = self.run(worker, "ss", "-HOtin", "state", "established", f"dport = {RPC_PORT}")
        rows = re.findall(rf":(\d+) +(\S+):{RPC_PORT} .*bytes_received:(\d+)", sockets)
        return {(port, servers[address]): int(count) for port, address, count in rows}

    def start_proxy(self, worker: str) -> str:
        """Runs HAProxy on the file that the client has rendered. Returns its URL."""
        [config] = (self.folder / worker).glob("alloc/*/proxy/local/haproxy.cfg")
        self.run(worker, "haproxy", "-D", "-n", 100, "-f", config)
        return "http://localhost:8080/"

    def starts(self) -> set[tuple[str, str]]:
        """Each task with the time of its last start."""
        return {(it["ID"], state["StartedAt"]) for it in self.get("allocations") for state in it["TaskStates"].values()}

    def routed_pid(self) -> int:
        return self.pids_of(self.REAL, "haproxy")[0]

    def healthy(self) -> int:
        return sum(group["Running"] for job in self.get("jobs") for group in job["JobSummary"]["Summary"].values())

    def crash(self, worker: str) -> None:
        os.kill(min(self.pids_of(worker, "sleep")), signal.SIGKILL)

    def received(self) -> dict[str, int]:
        return self.received_from(RPC_PORT)
