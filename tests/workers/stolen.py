"""Speaks the protocol of workers with the certificate of n2. `store.json` has all keys of the store."""

import base64
import http.client
import json
import ssl
from pathlib import Path

STORE = {base64.b64decode(it["key"]).decode(): base64.b64decode(it.get("value", ""))
         for it in json.loads(Path("store.json").read_text())["kvs"]}
OWN_WORK = {"/regrow/observed/instance/ours-0", "/regrow/observed/endpoint/ours/ours-0"}


def record(key, /, **changes):
    return json.loads(STORE["/regrow/" + key]) | changes


class Session:
    def __init__(self, node="n2", **changes):
        tls = ssl.create_default_context(cafile="n2/keys/ca.pem")
        tls.load_cert_chain("n2/keys/node.pem", "n2/keys/node.key")
        self.connection = http.client.HTTPSConnection("10.77.0.1", 8500, context=tls, timeout=60)
        self.connection.putrequest("PUT", "/api/uplink")
        self.connection.putheader("transfer-encoding", "chunked")
        self.connection.putheader("content-type", "application/octet-stream")
        self.connection.endheaders()
        key = Path("thief.key").read_text().splitlines()[-1]
        self.send(record("agent/n2", node=node, record=record("observed/node/n2", **changes), is_first=True, key=key,
                         interests={}))
        self.response = self.connection.getresponse()
        assert self.response.status == 200, self.response.read()
        self.received = ""

    def send(self, message):
        line = json.dumps(message).encode() + b"\n"
        self.connection.sock.sendall(b"%x\r\n%s\r\n" % (len(line), line))

    def next(self, kind):
        while line := self.response.readline().decode():
            message = json.loads(line)
            self.received += "" if "reply" in message else line
            if kind in message:
                return message[kind]
        raise AssertionError(f"no {kind} in {self.received}")

    def allows(self, **call):
        self.send("renew")
        self.next("renewed")
        self.send({"call": [1, call]})
        result = self.next("reply")[1]
        assert "Ok" in result or "denied" in result["Err"], (call, result)
        return "Ok" in result

    def writes(self, key, value):
        return self.allows(commit={"expect": [], "changes": [[key, value]]})


for claim in [{"node": "n3"}, {"node": "n1"}, {"node": "new"}, {"address": "10.77.0.3"}, {"http": "https://10.77.0.3:8500"}]:
    assert "its certificate is" in Session(**claim).next("closed")["denied"], claim

session = Session(tags={"role": "vault"}, worker=False, hosts_store=True)
snapshot = {key: value["json"] for key, _, value in session.next("snapshot")[0]}
assert [key for key in snapshot if "secrets/" in key] == ["/regrow/secrets/value/ours"], snapshot
node = snapshot["/regrow/observed/node/n2"]
assert node["worker"] and node["tags"] == {"role": "worker"} and not node.get("hosts_store"), node

assert len(STORE) > 40
written = set()
for key, value in STORE.items():
    for prefix in (False, True):
        assert not session.allows(read={"key": key, "is_prefix": prefix}), key
    assert not session.writes(key, None), key
    # Its own record, and events that it may not write, are dropped without an error.
    is_dropped = key == "/regrow/observed/node/n2" or key.startswith("/regrow/events/")
    if not is_dropped and session.writes(key, json.loads(value) if value.startswith(b"{") else {}):
        written.add(key)
assert written == OWN_WORK, written

for key, changes in [
    ("observed/endpoint/ours/ours-0", {"address": "10.77.0.3"}),
    ("observed/endpoint/ours/ours-0", {"port": 22}),
    ("observed/endpoint/theirs/theirs-0", {"node": "n2"}),
    ("observed/instance/theirs-0", {"node": "n2"}),
    ("desired/instance/theirs-0", {"node": "n2"}),
]:
    assert not session.writes("/regrow/" + key, record(key, **changes)), (key, changes)
assert not session.writes("/regrow/observed/endpoint/theirs/ours-0", record("observed/endpoint/ours/ours-0"))
assert "theirs" not in session.received and "value-of" not in session.received, session.received
