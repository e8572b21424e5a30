"""Runs one member of a Galera cluster, and decides whether it joins the others or starts the cluster.

A member joins as soon as another one has a quorum. Otherwise it waits, and offers the position of its data on STATUS_PORT.
Only when all members wait at the same moment does one start the cluster: the one with the newest data. So there is never a
second cluster, and no absent member can have a newer row.
"""

import hashlib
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
DATA = Path("/srv/galera", f"galeradb-{SLOT}")
TABLES = DATA / "tables"
# An operator creates this file to start the cluster without the absent members.
FORCE = DATA / "start-alone"
# While the member waits, this file has the reason for check.sh.
WAITING = DATA / "waiting"
# It exists from the start of a join until the member is synced. Galera removes its own marker also when a copy fails.
JOINING = DATA / "joining"
SERVER = [
    "/usr/sbin/mariadbd",
    f"--defaults-file={Path('my.cnf').resolve()}",
    f"--datadir={TABLES}",
    f"--socket={DATA}/socket",
    f"--tmpdir={DATA}",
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
    state: Literal["waiting", "incomplete", "damaged", "running", "primary"] = "waiting"
    history: str = NO_HISTORY
    sequence: int = -1


def log(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def sync() -> None:
    subprocess.run(["sync", "-f", DATA], check=True)


def create_tables() -> None:
    new = DATA / "tables.new"
    shutil.rmtree(new, ignore_errors=True)
    install = ["mariadb-install-db", "--no-defaults", f"--datadir={new}", "--skip-test-db", "--skip-name-resolve"]
    subprocess.run(install, check=True, stdout=subprocess.DEVNULL)
    sync()
    new.rename(TABLES)


def recover() -> Status:
    status = Status(SLOT, ADDRESS, str(uuid.uuid4()))
    # Half a copy can have the position of the whole. The member that sent it has all its rows.
    if JOINING.exists():
        (TABLES / "grastate.dat").unlink(missing_ok=True)
        status.state = "incomplete"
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
        if member is None or member.state not in ("waiting", "incomplete"):
            return f"member {slot} is {member.state if member else 'absent'}, and may have newer data"
        if member.state == "waiting":
            waiting.append(member)
    if len(waiting) < len(members) and all(member.history == NO_HISTORY for member in waiting):
        return "no member has complete data"
    if len({member.history for member in waiting} - {NO_HISTORY}) > 1:
        return "the members have the data of different clusters"
    return reason_to_yield(waiting)


def reason_to_yield(waiting: list[Status]) -> str | None:
    newest = max(waiting, key=lambda member: (member.sequence, -member.slot))
    return None if newest.slot == SLOT else f"member {newest.slot} has the newest data"


def refuse_force(reason: str) -> None:
    """A file that stayed would start a second cluster at the next loss of the quorum."""
    with suppress(FileNotFoundError):
        FORCE.unlink()
        log(f"Removed {FORCE}: {reason}.")


def is_forced(own: Status, present: list[Status]) -> bool:
    # A running member gets a quorum soon, or stops.
    if not FORCE.exists() or any(member.state == "running" for member in present):
        return False
    waiting = [member for member in present if member.state == "waiting"]
    reason = reason_to_yield(waiting) if own in waiting else f"this member's data is {own.state}"
    if reason:
        refuse_force(reason)
    return reason is None


def find_cluster(own: Status) -> list[str]:
    """Returns the addresses to join, or none if this member is to start the cluster."""
    reported = None
    while True:
        members = ask_all(own)
        present = [member for member in members if member]
        if any(member.state == "primary" for member in present):
            return [member.address for member in present]
        reason = reason_to_wait(members)
        if is_forced(own, present) or (reason is None and ask_all(own) == members):
            return []
        if reason and reason != reported:
            message = f"Waiting at position {own.sequence}: {reason}."
            WAITING.write_text(message)
            log(message)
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


def server_status(name: str) -> str | None:
    row = query(f"SHOW STATUS LIKE '{name}'")
    return row.partition("\t")[2].strip() if row else None


def create_account() -> bool:
    # Galera keeps each statement in a file, so this one has only the password's hash.
    digest = hashlib.sha1(hashlib.sha1(os.environ["DB_PASSWORD"].encode()).digest()).hexdigest().upper()
    return query(f"CREATE DATABASE IF NOT EXISTS icinga; GRANT ALL ON icinga.* TO icinga IDENTIFIED BY PASSWORD '*{digest}'") is not None


def finish_join() -> None:
    # Galera does not sync a copy that it has received.
    sync()
    JOINING.unlink()
    sync()


def lacks_quorum(own: Status, component: str | None) -> bool:
    # A member whose rows conflict leaves the cluster and keeps running. Its next start gets a full copy.
    if server_status("wsrep_local_state_comment") == "Inconsistent":
        return True
    # A server does not respond while it receives a copy, and goes on waiting for it when all others are gone.
    if JOINING.exists():
        return not any(member and member.state == "primary" for member in ask_all(own))
    return component not in (None, "Primary")


def supervise(server: subprocess.Popen[bytes], own: Status) -> int:
    signal.signal(signal.SIGTERM, lambda *_: server.terminate())
    has_account = False
    deadline = time.monotonic() + NO_QUORUM_SECONDS
    while server.poll() is None:
        if JOINING.exists() and server_status("wsrep_local_state_comment") == "Synced":
            finish_join()
        component = server_status("wsrep_cluster_status")
        is_primary = component == "Primary" and not JOINING.exists()
        if is_primary and not has_account:
            has_account = create_account()
        own.state = "primary" if is_primary else "running"
        if not lacks_quorum(own, component):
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
    refuse_force("it counts only if it is created while the member waits")
    peers = find_cluster(own)
    WAITING.unlink(missing_ok=True)
    own.state = "running"
    FORCE.unlink(missing_ok=True)
    if peers:
        JOINING.touch()
        sync()
    else:
        allow_bootstrap(own)
    cluster = [f"--wsrep-cluster-address=gcomm://{','.join(peers)}", f"--wsrep-start-position={own.history}:{own.sequence}"]
    return supervise(subprocess.Popen([*SERVER, *cluster]), own)


if __name__ == "__main__":
    sys.exit(main())
