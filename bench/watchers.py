"""Many blocking queries on one service. Usage: watchers.py PORT WATCHERS CHANGES"""

import http.client
import json
import re
import resource
import select
import socket
import sys
import time

ANSWER = re.compile(rb'(?i:x-consul-index): (\d+).*"Port":(\d+),.*\}\]\}\]$', re.DOTALL)


def register(connection, **service):
    connection.request("PUT", "/v1/agent/service/register", json.dumps(service))
    if error := connection.getresponse().read():
        raise SystemExit(error)


def ask(watcher, index):
    watcher.sendall(b"GET /v1/health/service/watched?index=%d HTTP/1.1\r\nhost: localhost\r\n\r\n" % index)


def answer(watcher):
    """The index, and the port of the endpoint."""
    data = b""
    while not (found := ANSWER.search(data)):
        data += watcher.recv(65536) or sys.exit(f"a connection was closed after {data}")
    return int(found[1]), int(found[2])


def run(port, count, changes):
    """For each change, the milliseconds until the last watcher had it. Fails if one misses a change or wakes without."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    writer, ready, watchers, times = http.client.HTTPConnection("127.0.0.1", port), select.epoll(), {}, []
    register(writer, name="watched", port=0)
    for _ in range(count):
        watcher = socket.create_connection(("127.0.0.1", port))
        ask(watcher, 0)
        ask(watcher, answer(watcher)[0])
        ready.register(watcher, select.EPOLLIN)
        watchers[watcher.fileno()] = watcher
    for change in range(1, changes + 1):
        writer.close()
        start, waiting = time.monotonic(), dict(watchers)
        register(writer, name="watched", port=change)
        while waiting:
            for number, _ in ready.poll(60) or sys.exit(f"{len(waiting)} watchers missed change {change}"):
                watcher = waiting.pop(number)
                index, seen = answer(watcher)
                if seen != change:
                    raise SystemExit(f"a watcher saw change {seen} instead of {change}")
                ask(watcher, index)
        times.append((time.monotonic() - start) * 1000)
    for watcher in watchers.values():
        watcher.close()
    return times


if __name__ == "__main__":
    print(f"the slowest change reached all watchers in {max(run(*map(int, sys.argv[1:]))):.0f} ms")
