"""Runs one member of a Galera cluster, and decides whether it joins the others or starts the cluster.

A member joins as soon as another one has a quorum. Otherwise it waits, and offers the position of its data on STATUS_PORT.
Only when all members wait at the same moment does one start the cluster: the one with the newest data. So there is never a
second cluster, and no absent member can have a newer row.
"""

import ipaddress
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
import uuid
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Literal

STATUS_PORT = 4569
# A member without a quorum stops after this time, so that it takes part in the next decision.
NO_QUORUM_SECONDS = 20
NO_HISTORY = str(uuid.UUID(int=0))

ADDRESS = os.environ["ADDRESS"]
SLOT = int(os.environ["SLOT"])
DATA = Path("/srv/galera", os.environ["INSTANCE"])
TABLES = DATA / "tables"
# An operator creates this file to start the cluster without the absent members.
FORCE = DATA / "start-alone"
SERVER = [
    "/usr/sbin/mariadbd",
    f"--defaults-file={Path('my.cnf').resolve()}",
    f"--datadir={TABLES}",
    f"--socket={DATA}/socket",
    f"--bind-address={ADDRESS}",
    f"--port={os.environ['PORT']}",
    f"--wsrep-node-name={os.environ['INSTANCE']}",
    f"--wsrep-node-address={ADDRESS}",
    f"--wsrep-provider-options=gmcast.listen_addr=tcp://{ADDRESS}:4567;pc.recovery=false",
]


@dataclass
class Status:
    slot: int
    address: str
    # It differs for each start, so two equal readings show that the member has waited all the time between them.
    run: str
    state: Literal["waiting", "damaged", "running", "primary"] = "waiting"
    history: str = NO_HISTORY
    sequence: int = -1


def log(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def create_tables() -> None:
    new = DATA / "tables.new"
    shutil.rmtree(new, ignore_errors=True)
    install = ["mariadb-install-db", "--no-defaults", f"--datadir={new}", "--skip-test-db", "--skip-name-resolve"]
    subprocess.run(install, check=True, stdout=subprocess.DEVNULL)
    subprocess.run(["sync", "-f", new], check=True)
    new.rename(TABLES)


def recover() -> Status:
    status = Status(SLOT, ADDRESS, str(uuid.uuid4()))
    # Half a copy can have the position of the whole. The member that sent it has all its rows.
    if (TABLES / "sst_in_progress").exists():
        return status
    command = [*SERVER, "--wsrep-recover", "--wsrep-cluster-address=gcomm://", "--skip-networking"]
    output = subprocess.run(command, check=False, capture_output=True, errors="replace").stderr
    if position := re.search(r"Recovered position: ([-0-9a-f]{36}):(-?\d+)", output):
        status.history = position[1]
        status.sequence = int(position[2])
    else:
        log(f"{output}\nThe position of this member's data is unknown.")
        status.state = "damaged"
    return status


def offer(listener: socket.socket, status: Status) -> None:
    while True:
        with suppress(OSError), listener.accept()[0] as connection:
            connection.sendall(json.dumps(asdict(status)).encode())


def ask(address: str) -> Status | None:
    try:
        with socket.create_connection((address, STATUS_PORT), timeout=2) as connection:
            return Status(**json.loads(connection.makefile().read(1000)))
    except (OSError, TypeError, ValueError):
        return None


def ask_all(own: Status) -> list[Status | None]:
    return [own if slot == SLOT else ask(address) for slot, address in enumerate(os.environ["MEMBERS"].split(","))]


def reason_to_wait(members: list[Status | None]) -> str | None:
    waiting = []
    for slot, member in enumerate(members):
        if member is None or member.state != "waiting":
            return f"member {slot} is {member.state if member else 'absent'}, and may have newer data"
        waiting.append(member)
    if len({member.history for member in waiting} - {NO_HISTORY}) > 1:
        return "the members have the data of different clusters"
    newest = max(waiting, key=lambda member: (member.sequence, -member.slot))
    return None if newest.slot == SLOT else f"member {newest.slot} has the newest data"


def find_cluster(own: Status) -> list[str]:
    """Returns the addresses to join, or none if this member is to start the cluster."""
    reported = None
    while True:
        members = ask_all(own)
        present = [member for member in members if member]
        if any(member.state == "primary" for member in present):
            return [member.address for member in present]
        reason = reason_to_wait(members)
        if FORCE.exists() or (reason is None and ask_all(own) == members):
            return []
        if reason and reason != reported:
            log(f"Waiting at position {own.sequence}: {reason}.")
        reported = reason
        time.sleep(1)


def allow_bootstrap(own: Status) -> None:
    """After a crash, Galera's own record has no position. After one during a change of the schema, it has no history."""
    log(f"Starting the cluster at position {own.sequence}.")
    record = f"# GALERA saved state\nversion: 2.1\nuuid: {own.history}\nseqno: {own.sequence}\nsafe_to_bootstrap: 1\n"
    (TABLES / "grastate.dat").write_text(record)


def query(statements: str) -> str | None:
    command = ["mariadb", "--no-defaults", f"--socket={DATA}/socket", "--skip-column-names"]
    try:
        return subprocess.run(command, input=statements, check=True, capture_output=True, text=True, timeout=10).stdout
    except subprocess.SubprocessError:
        return None


def create_account() -> bool:
    password = os.environ["DB_PASSWORD"].replace("\\", "\\\\").replace("'", "''")
    return query(f"CREATE DATABASE IF NOT EXISTS icinga; GRANT ALL ON icinga.* TO icinga IDENTIFIED BY '{password}'") is not None


def supervise(server: subprocess.Popen[bytes], own: Status) -> int:
    signal.signal(signal.SIGTERM, lambda *_: server.terminate())
    has_account = False
    deadline = time.monotonic() + NO_QUORUM_SECONDS
    while server.poll() is None:
        component = (query("SHOW STATUS LIKE 'wsrep_cluster_status'") or "").split()
        if "Primary" in component:
            has_account = has_account or create_account()
        own.state = "primary" if "Primary" in component else "running"
        # A server that does not respond may be receiving a copy.
        if own.state == "primary" or not component:
            deadline = time.monotonic() + NO_QUORUM_SECONDS
        elif time.monotonic() > deadline:
            log(f"Stopping: this member has had no quorum for {NO_QUORUM_SECONDS} s.")
            server.kill()
        time.sleep(1)
    return server.wait()


def main() -> int:
    if ipaddress.ip_address(ADDRESS).is_global:
        sys.exit(f"Galera gives its data to anybody who reaches {ADDRESS}: add `network: {{private: true}}` to the cluster's spec")
    if not TABLES.exists():
        create_tables()
    own = recover()
    threading.Thread(target=offer, args=(socket.create_server((ADDRESS, STATUS_PORT)), own), daemon=True).start()
    peers = find_cluster(own)
    own.state = "running"
    FORCE.unlink(missing_ok=True)
    if not peers:
        allow_bootstrap(own)
    cluster = [f"--wsrep-cluster-address=gcomm://{','.join(peers)}", f"--wsrep-start-position={own.history}:{own.sequence}"]
    return supervise(subprocess.Popen([*SERVER, *cluster]), own)


if __name__ == "__main__":
    sys.exit(main())
