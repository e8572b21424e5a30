"""What moto lacks of EC2, as a proxy in front of it on port 5001.

It checks signatures with botocore, honours client tokens, lists new instances late, and serves instance metadata below
/ID/. It runs an instance's user data on a host of its own. Files in the current folder order faults:

  exhausted  types without spot capacity     throttled  actions whose next two calls fail
  denied     actions without permission      kill       the agent is killed before and after each kind of change
  ID.notice, ID.hint  what that instance's metadata announces

Each call is a line of calls.log.
"""

import base64
import datetime
import json
import os
import re
import signal
import subprocess
import threading
import time
import urllib.error
import urllib.parse
import urllib.request
from collections import Counter
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

MOTO = "http://127.0.0.1:5000/"
CHANGES = {"RunInstances", "TerminateInstances", "RegisterTargets", "DeregisterTargets", "AssociateAddress"}
ROLE = {"AccessKeyId": "role", "SecretAccessKey": "role-secret", "Token": "role-token"}
SECRETS = {"testing": "testing", "role": ROLE["SecretAccessKey"]}
LISTING_LAG = 2

lock = threading.Lock()
tokens = {}
launched = {}
attempts = Counter()
killed = set()
free_hosts = [int(name[4:]) for name in os.environ if re.fullmatch(r"HOST\d", name) and name != "HOST1"]
machines = {}
addresses = {}


def ordered(name):
    return Path(name).read_text().split() if Path(name).exists() else []


def error(status, code):
    return status, f"<Response><Errors><Error><Code>{code}</Code><Message>No.</Message></Error></Errors></Response>"


def is_signed(headers, body):
    key, region, service, names, signature = re.search(
        r"Credential=(\w+)/\d+/([\w-]+)/(\w+)/aws4_request, SignedHeaders=(\S+), Signature=(\w+)",
        headers["Authorization"],
    ).groups()
    request = AWSRequest("POST", f"http://{headers['Host']}/", {name: headers[name] for name in names.split(";")}, body)
    request.context["timestamp"] = headers["X-Amz-Date"]
    signer = SigV4Auth(Credentials(key, SECRETS[key]), service, region)
    has_token = key != "role" or headers["X-Amz-Security-Token"] == ROLE["Token"]
    return has_token and signature == signer.signature(
        signer.string_to_sign(request, signer.canonical_request(request)), request
    )


def kill_once(action, moment):
    if not Path("kill").exists() or action not in CHANGES or (action, moment) in killed:
        return False
    try:
        os.kill(int(Path("n1.pid").read_text()), signal.SIGKILL)
    except (ProcessLookupError, ValueError):
        return False
    killed.add((action, moment))
    with open("kills.log", "a") as log:
        print(action, moment, file=log)
    return True


def forward(headers, body):
    try:
        with urllib.request.urlopen(urllib.request.Request(MOTO, body, dict(headers))) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as refusal:
        return refusal.code, refusal.read().decode()


def boot(instance, address, user_data):
    host = free_hosts.pop(0)
    addresses[address] = f"10.77.0.{host}"
    Path(f"{instance}.user-data").write_bytes(base64.b64decode(user_data))
    script = Path(__file__).with_name("boot.sh")
    command = ["ip", "netns", "exec", os.environ[f"HOST{host}"], "unshare", "-mpf", "--mount-proc", "--kill-child"]
    with open(f"{instance}.log", "w") as log:
        machines[instance] = (host, subprocess.Popen([*command, "bash", script, instance], stdout=log, stderr=log))


def shut_down(headers, instance):
    """EC2 ends the association of a terminated instance's elastic IP, and moto does not."""

    def ask(parameters):
        return forward({"Authorization": headers["Authorization"]}, f"Version=2016-11-15&{parameters}".encode())[1]

    own = ask(f"Action=DescribeAddresses&Filter.1.Name=instance-id&Filter.1.Value.1={instance}")
    for association in re.findall("<associationId>(.*?)<", own):
        ask(f"Action=DisassociateAddress&AssociationId={association}")
    if instance in machines:
        host, process = machines.pop(instance)
        process.kill()
        process.wait()
        free_hosts.append(host)


def run_instances(headers, body, form):
    if form["ClientToken"] in tokens:
        first, answer = tokens[form["ClientToken"]]
        return answer if first == form else error(400, "IdempotentParameterMismatch")
    if "InstanceMarketOptions.MarketType" in form and form["InstanceType"] in ordered("exhausted"):
        return error(500, "InsufficientInstanceCapacity")
    status, text = forward(headers, body)
    if status == 200:
        tokens[form["ClientToken"]] = (form, (status, text))
        instance = re.search("<instanceId>(.*?)<", text)[1]
        launched[instance] = time.monotonic()
        if "UserData" in form:
            boot(instance, re.search("<privateIpAddress>(.*?)<", text)[1], form["UserData"])
    return status, text


def call(headers, body, form):
    action = form["Action"]
    attempts[action] += action in ordered("throttled")
    if not is_signed(headers, body):
        return error(401, "AuthFailure")
    if action in ordered("denied"):
        return error(403, "UnauthorizedOperation")
    if action in ordered("throttled") and attempts[action] <= 2:
        return error(503, "RequestLimitExceeded")
    if action == "RunInstances":
        return run_instances(headers, body, form)
    status, text = forward(headers, body)
    if action == "TerminateInstances":
        shut_down(headers, form["InstanceId.1"])
    if action == "DescribeInstances":
        # Without its id, an instance is as good as not listed.
        for instance in (instance for instance, at in launched.items() if time.monotonic() - at < LISTING_LAG):
            text = text.replace(f"<instanceId>{instance}</instanceId>", "")
        text = re.sub("(?<=<privateIpAddress>)[^<]*", lambda found: addresses.get(found[0], found[0]), text)
    return status, text


def metadata(instance, path):
    soon = (datetime.datetime.now(datetime.UTC) + datetime.timedelta(minutes=2)).strftime("%Y-%m-%dT%H:%M:%SZ")
    items = {
        "iam/security-credentials/": "agent",
        "iam/security-credentials/agent": json.dumps({**ROLE, "Expiration": soon}),
    }
    if Path(f"{instance}.notice").exists():
        items["spot/instance-action"] = json.dumps({"action": "terminate", "time": soon})
    if Path(f"{instance}.hint").exists():
        items["events/recommendations/rebalance"] = json.dumps({"noticeTime": soon})
    return (200, items[path]) if path in items else (404, "")


class Handler(BaseHTTPRequestHandler):
    def answer(self, status, text):
        self.send_response(status)
        self.send_header("Content-Length", str(len(text.encode())))
        self.end_headers()
        self.wfile.write(text.encode())

    def do_PUT(self):
        self.answer(*((200, "token") if self.headers["X-aws-ec2-metadata-token-ttl-seconds"] else (400, "")))

    def do_GET(self):
        instance, _, path = self.path[1:].partition("/latest/meta-data/")
        self.answer(*(metadata(instance, path) if self.headers["X-aws-ec2-metadata-token"] == "token" else (401, "")))

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        form = dict(urllib.parse.parse_qsl(body.decode()))
        with lock:
            if kill_once(form["Action"], "before"):
                return
            status, text = call(self.headers, body, form)
            with open("calls.log", "a") as log:
                print(int(time.time()), form["Action"], status, form.get("ClientToken", ""), file=log)
            if kill_once(form["Action"], "after"):
                return
        self.answer(status, text)

    def log_message(self, *_):
        pass


ThreadingHTTPServer(("0.0.0.0", 5001), Handler).serve_forever()
