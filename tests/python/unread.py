"""Asks for the keys below `/large/` in every way, on many connections, and reads no answer until its input ends.

Prints `sent` when all requests are out, and at the end the keys that one more watch has got, which had to wait.

usage: TOKEN=… unread.py HTTP_ADDRESS ETCD_ADDRESS CA_FILE
"""

import base64
import http.client
import json
import os
import socket
import ssl
import sys

API, ETCD, CA = sys.argv[1:]
TOKEN = os.environ["TOKEN"]
TLS = ssl.create_default_context(cafile=CA)
# Connections for each kind of request.
CONNECTIONS = 20
KEYS = 8
DATA, HEADERS, SETTINGS = 0, 1, 4
END_STREAM, END_HEADERS = 1, 4


def frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + payload


def short(text: bytes) -> bytes:
    return bytes([len(text)]) + text


def grpc(method: str, message: bytes, calls: int) -> bytes:
    """A whole HTTP/2 connection with so many equal calls."""
    headers = {":method": "POST", ":scheme": "https", ":path": f"/etcdserverpb.{method}", ":authority": "localhost"}
    headers |= {"content-type": "application/grpc", "token": TOKEN}
    block = b"".join(b"\0" + short(name.encode()) + short(value.encode()) for name, value in headers.items())
    data = b"\0" + len(message).to_bytes(4, "big") + message
    streams = range(1, 2 * calls, 2)
    sent = (frame(HEADERS, END_HEADERS, stream, block) + frame(DATA, END_STREAM, stream, data) for stream in streams)
    return b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0, b"") + b"".join(sent)


def http1(line: str, body: str = "") -> bytes:
    """The request several times, so that its answers fill the kernel's buffers."""
    head = f"{line} HTTP/1.1\r\nhost: localhost\r\nauthorization: Bearer {TOKEN}\r\ncontent-length: {len(body)}"
    return f"{head}\r\n\r\n{body}".encode() * 8


def connect(address: str, sent: bytes) -> ssl.SSLSocket:
    host, port = address.split(":")
    connection = TLS.wrap_socket(socket.create_connection((host, int(port))), server_hostname=host)
    connection.sendall(sent)
    return connection


prefix = b"\x0a" + short(b"/large/") + b"\x12" + short(b"/large0")
as_json = {"key": base64.b64encode(b"/large/").decode(), "range_end": base64.b64encode(b"/large0").decode()}
requests = [
    (ETCD, grpc("KV/Range", b"\x0a" + short(b"/large/0"), 50)),
    (ETCD, grpc("KV/Range", prefix, 50)),
    (ETCD, grpc("Watch/Watch", b"\x0a" + short(prefix + b"\x18\x01"), 10)),
    (ETCD, http1("POST /v3/kv/range", json.dumps(as_json))),
    (API, http1("GET /v1/kv/large/?recurse")),
]
# Refused requests would need no memory either.
for address, sent in requests:
    if b" HTTP/1.1" in sent:
        with connect(address, sent) as probe:
            assert probe.recv(12) == b"HTTP/1.1 200"
held = [connect(address, sent) for address, sent in requests * CONNECTIONS]
print("sent", flush=True)
sys.stdin.read()
watch = http.client.HTTPSConnection(ETCD, context=TLS, timeout=120)
from_start = {"create_request": as_json | {"start_revision": 1}}
watch.request("POST", "/v3/watch", json.dumps(from_start), {"authorization": f"Bearer {TOKEN}"})
lines = watch.getresponse()
assert json.loads(lines.readline())["result"]["created"]
for one in held:
    one.close()
keys: list[str] = []
while len(keys) < KEYS:
    keys += [base64.b64decode(event["kv"]["key"]).decode() for event in json.loads(lines.readline())["result"]["events"]]
print(*keys)
