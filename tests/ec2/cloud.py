"""What moto lacks of EC2, as a proxy in front of it on port 5001.

It checks signatures with botocore, and allows only what policy.json does, except to the key `admin`. It throttles calls, and
answers 500 before or after it has carried one out. It honours client tokens, knows new objects late, drains targets, and serves
instance metadata below /ID/. It runs an instance's user data on a host of its own. Files in the current folder order more faults:

  exhausted  types without spot capacity     throttled  actions whose next two calls fail
  denied     actions without permission      kill       the agent is killed before and after each kind of change
  ID.notice, ID.hint  what that instance's metadata announces
  impaired, retiring  ids for the status checks and the scheduled events
  slow-drain, slow-images  targets stay draining, and images pending

Each call is a line of calls.log. violations.log has those that were outside the policy, or cut a connection.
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
from xml.etree import ElementTree

import iam
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

MOTO = "http://127.0.0.1:5000/"
CHANGES = {"RunInstances", "TerminateInstances", "RegisterTargets", "DeregisterTargets", "AssociateAddress"}
ROLE = {"AccessKeyId": "role", "SecretAccessKey": "role-secret", "Token": "role-token"}
SECRETS = {"admin": "admin", "testing": "testing", "builder": "hunter2", "role": ROLE["SecretAccessKey"]}
CREATED = {"CreateSecurityGroup": "groupId", "CreateImage": "imageId", "CopyImage": "imageId", "RunInstances": "instanceId"}
LISTING_LAG, DRAIN_SECONDS = 2, 2

lock = threading.Lock()
tokens = {}
created = {}
draining = {}
sessions = {"role": ROLE["Token"]}
made = Counter()
attempts = Counter()
killed = set()
free_hosts = [int(name[4:]) for name in os.environ if re.fullmatch(r"HOST\d", name) and name != "HOST1"]
machines = {}
addresses = {}


def ordered(name):
    return Path(name).read_text().split() if Path(name).exists() else []


def error(status, code, message="No."):
    return status, f"<Response><Errors><Error><Code>{code}</Code><Message>{message}</Message></Error></Errors></Response>"


def signed_with(headers):
    return re.search(
        r"Credential=(\w+)/\d+/([\w-]+)/(\w+)/aws4_request, SignedHeaders=(\S+), Signature=(\w+)",
        headers["Authorization"],
    ).groups()


def is_signed(headers, body):
    key, region, service, names, signature = signed_with(headers)
    request = AWSRequest("POST", f"http://{headers['Host']}/", {name: headers[name] for name in names.split(";")}, body)
    request.context["timestamp"] = headers["X-Amz-Date"]
    signer = SigV4Auth(Credentials(key, SECRETS[key]), service, region)
    has_token = headers["X-Amz-Security-Token"] == sessions.get(key)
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


def ask(headers, action, name=None, value=None, **more):
    form = {"Version": "2016-11-15", "Action": action, **more, **({"Filter.1.Name": name, "Filter.1.Value.1": value} if name else {})}
    return forward({"Authorization": headers["Authorization"]}, urllib.parse.urlencode(form).encode())[1]


def violation(text):
    with open("violations.log", "a") as log:
        print(text, file=log)


def is_draining(instance):
    return instance in draining and (Path("slow-drain").exists() or time.monotonic() - draining[instance] < DRAIN_SECONDS)


def shut_down(headers, instance):
    """EC2 ends the association of a terminated instance's elastic IP, and moto does not."""
    if is_draining(instance):
        violation(f"{instance} was terminated while it was draining")
    for association in re.findall("<associationId>(.*?)<", ask(headers, "DescribeAddresses", "instance-id", instance)):
        ask(headers, "DisassociateAddress", AssociationId=association)
    if instance in machines:
        host, process = machines.pop(instance)
        process.kill()
        process.wait()
        free_hosts.append(host)


def refusal(headers, form, unknown):
    """The errors of EC2 that moto does not have."""
    action = form["Action"]
    for name in unknown & {value for key, value in form.items() if not key.startswith("Filter")}:
        return error(400, {"i": "InvalidInstanceID", "sg": "InvalidGroup", "ami": "InvalidAMIID"}[name.split("-")[0]] + ".NotFound")
    if "InstanceMarketOptions.MarketType" in form and form["InstanceType"] in ordered("exhausted"):
        return error(500, "InsufficientInstanceCapacity")
    if form.get("IamInstanceProfile.Name") == "misspelt":
        return error(400, "InvalidParameterValue", "Invalid IAM Instance Profile name")
    if action in ("CreateImage", "CopyImage") and "<imageId>" in ask(headers, "DescribeImages", "name", form["Name"]):
        return error(400, "InvalidAMIName.Duplicate")
    template = form.get("LaunchTemplate.LaunchTemplateName")
    if template and "SubnetId" in form and "<deviceIndex>" in ask(headers, "DescribeLaunchTemplateVersions", LaunchTemplateName=template):
        return error(400, "InvalidParameterCombination")
    return None


def follow(headers, form, text):
    """Takes note of a call that has succeeded."""
    action = form["Action"]

    def value(name):
        return re.search(f"<{name}>(.*?)<", text)[1]

    if action in CREATED:
        created[value(CREATED[action])] = time.monotonic()
    if action == "RunInstances" and "UserData" in form:
        boot(value("instanceId"), value("privateIpAddress"), form["UserData"])
    if action == "TerminateInstances":
        shut_down(headers, form["InstanceId.1"])
    if action == "DeregisterTargets":
        draining.update({value: time.monotonic() for key, value in form.items() if key.endswith(".Id")})
    if action.startswith("AssumeRole"):
        SECRETS[value("AccessKeyId")], sessions[value("AccessKeyId")] = value("SecretAccessKey"), value("SessionToken")


def as_in_ec2(text, unknown):
    """The answer to a question, without new objects and with the ordered faults."""
    root = ElementTree.fromstring(re.sub(' xmlns="[^"]*"', "", text))
    for path, key in ((".//instancesSet", "instanceId"), ("imagesSet", "imageId"), ("securityGroupInfo", "groupId")):
        for items in root.findall(path):
            items[:] = [item for item in items if item.findtext(key) not in unknown]
    for address in root.iter("privateIpAddress"):
        address.text = addresses.get(address.text, address.text)
    for image in root.findall("imagesSet/item"):
        if Path("slow-images").exists() and image.findtext("imageId") in created:
            image.find("imageState").text = "pending"
    for item in root.findall("instanceStatusSet/item"):
        instance = item.findtext("instanceId")
        item.find("systemStatus/status").text = "impaired" if instance in ordered("impaired") else "insufficient-data"
        description = "Degraded hardware" if instance in ordered("retiring") else "[Completed] Degraded hardware"
        event = f"<code>instance-stop</code><description>{description}</description><notBefore>2099-01-01T00:00:00.000Z</notBefore>"
        item.insert(0, ElementTree.fromstring(f"<eventsSet><item>{event}</item></eventsSet>"))
    for targets in root.findall(".//TargetHealthDescriptions"):
        targets[:] = [target for target in targets if target.findtext("Target/Id") not in draining]
        target = "<member><Target><Id>{}</Id></Target><TargetHealth><State>draining</State></TargetHealth></member>"
        targets.extend([ElementTree.fromstring(target.format(instance)) for instance in draining if is_draining(instance)])
    return ElementTree.tostring(root, encoding="unicode")


def carry_out(headers, body, form):
    # A page can be empty without being the last.
    if form["Action"] == "DescribeSpotPriceHistory" and "NextToken" not in form:
        return 200, "<Response><spotPriceHistorySet/><nextToken>next</nextToken></Response>"
    token = (form["Action"], form.get("ClientToken"))
    if token in tokens:
        first, answer = tokens[token]
        return answer if first == form else error(400, "IdempotentParameterMismatch")
    unknown = {name for name, at in created.items() if time.monotonic() - at < LISTING_LAG}
    status, text = refusal(headers, form, unknown) or forward(headers, body)
    if status != 200:
        return status, text
    if "ClientToken" in form:
        tokens[token] = (form, (status, text))
    follow(headers, form, text)
    return status, as_in_ec2(text, unknown) if form["Action"].startswith("Describe") else text


def call(headers, body, form):
    action = form["Action"]
    if action == "AssumeRoleWithWebIdentity":
        # It has no signature, by which moto would find the service.
        headers = {"Authorization": "AWS4-HMAC-SHA256 Credential=none/20260101/us-east-1/sts/aws4_request"}
        return carry_out(headers, body, form) if form["WebIdentityToken"] == "proof" else error(400, "InvalidIdentityToken")
    if not is_signed(headers, body):
        return error(401, "AuthFailure")
    key, region, service, *_ = signed_with(headers)
    if key == "admin":
        return carry_out(headers, body, form)

    def tags_of(instance):
        return re.findall(r"<key>(.*?)</key>\s*<value>(.*?)<", ask(headers, "DescribeInstances", "instance-id", instance))

    if service != "sts" and (missing := iam.refused(json.loads(Path("policy.json").read_text()), service, region, form, tags_of)):
        violation(f"the policy lacks {missing}")
        return error(403, "UnauthorizedOperation")
    if action in ordered("denied"):
        return error(403, "UnauthorizedOperation")
    attempts[action] += action in ordered("throttled")
    made[action] += 1
    turn = made[action] % 12
    if turn == 5 or (action in ordered("throttled") and attempts[action] <= 2):
        return error(503, "RequestLimitExceeded")
    answer = None if turn == 9 else carry_out(headers, body, form)
    return error(500, "InternalError") if turn in (1, 9) else answer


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
        form = dict(urllib.parse.parse_qsl(body.decode(), keep_blank_values=True))
        # A call that waits for messages must not hold up the others.
        with threading.Lock() if form["Action"] == "ReceiveMessage" else lock:
            if kill_once(form["Action"], "before"):
                return
            status, text = call(self.headers, body, form)
            with open("calls.log", "a") as log:
                print(int(time.time()), form["Action"], status, form.get("ClientToken", "-"), *re.findall("<Code>(.*?)<", text), file=log)
            if kill_once(form["Action"], "after"):
                return
        self.answer(status, text)

    def log_message(self, *_):
        pass


ThreadingHTTPServer(("0.0.0.0", 5001), Handler).serve_forever()
