"""Decides a call by an IAM policy. Source: the Service Authorization Reference, for the resources and keys of each action."""

import re
from fnmatch import fnmatchcase

ACCOUNT = "123456789012"


def requests(service, region, form, tags_of):
    """Each action that a call needs, with its resource and the keys for conditions."""
    action = f"{service}:{form['Action']}".removesuffix("Batch")
    tags = {}
    for key, kind in form.items():
        if key.endswith(".ResourceType"):
            names = [name for name in form if name.startswith(key.removesuffix("ResourceType")) and name.endswith(".Key")]
            tags[kind] = {f"aws:RequestTag/{form[name]}": form[name[:-3] + "Value"] for name in names}

    def arn(kind, name="*"):
        return f"arn:aws:ec2:{region}:{'' if kind == 'image' else ACCOUNT}:{kind}/{name}"

    def named(pattern):
        return [value for key, value in form.items() if re.search(pattern, key)]

    for kind, keys in tags.items():
        yield "ec2:CreateTags", arn(kind), {"ec2:CreateAction": form["Action"], **keys}
    if action == "ec2:RunInstances":
        for kind in ("instance", "volume", "network-interface", "image"):
            yield action, arn(kind), tags.get(kind, {})
        used = {"subnet": "SubnetId", "security-group": "SecurityGroupId", "key-pair": "KeyName", "launch-template": r"\.LaunchTemplate"}
        yield from ((action, arn(kind, name), {}) for kind, pattern in used.items() for name in named(pattern))
        for role in named("IamInstanceProfile"):
            yield "iam:PassRole", f"arn:aws:iam::{ACCOUNT}:role/{role}", {"iam:PassedToService": "ec2.amazonaws.com"}
    elif action == "ec2:TerminateInstances":
        for instance in named("InstanceId"):
            yield action, arn("instance", instance), {f"aws:ResourceTag/{key}": value for key, value in tags_of(instance)}
    elif service == "sqs":
        yield action, ":".join(["arn:aws:sqs", region, *form["QueueUrl"].split("/")[-2:]]), {}
    else:
        yield action, "*" if ":Describe" in action else form.get("TargetGroupArn", "*"), {}


def allows(statement, action, resource, keys):
    conditions = [pair for pairs in statement.get("Condition", {}).values() for pair in pairs.items()]
    return (
        action in statement["Action"]
        and any(fnmatchcase(resource, pattern) for pattern in statement["Resource"])
        and all(key in keys and fnmatchcase(keys[key], pattern) for key, pattern in conditions)
    )


def refused(policy, service, region, form, tags_of):
    """The first right that is missing, or None."""
    for action, resource, keys in requests(service, region, form, tags_of):
        if not any(allows(it, action, resource, {"aws:RequestedRegion": region, **keys}) for it in policy["Statement"]):
            return f"{action} on {resource}"
    return None
