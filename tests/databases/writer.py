"""Commits rows for ever, and prints `ID TIMELINE SERVER BEGAN ACKNOWLEDGED` for each one that is acknowledged.

Usage: URL=… [PAUSE=SECONDS] writer.py [HOST PORT]. Like most apps, it has no time limit for a statement.
"""

import os
import sys
import time
import uuid

import psycopg2

INSERT = "insert into commits values (%s) returning left(pg_walfile_name(pg_current_wal_lsn()), 8), inet_server_addr()"
PAUSE = float(os.environ.get("PAUSE", "0.05"))


def write(connection):
    connection.autocommit = True
    cursor = connection.cursor()
    while True:
        row = str(uuid.uuid4())
        began = time.time()
        cursor.execute(INSERT, [row])
        timeline, server = cursor.fetchone()
        # One write, because the judge reads meanwhile.
        os.write(sys.stdout.fileno(), f"{row} {int(timeline, 16)} {server} {began} {time.time()}\n".encode())
        time.sleep(PAUSE)


address = dict(zip(["host", "port"], sys.argv[1:], strict=False))
while True:
    try:
        write(psycopg2.connect(os.environ["URL"], connect_timeout=2, target_session_attrs="read-write", **address))
    except psycopg2.Error:
        # A direct writer spends most of its time in front of a replica.
        time.sleep(10 * PAUSE if address else PAUSE)
