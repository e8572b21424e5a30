"""Checks spec_keys.txt: it has every key of `regrow schema`, and the agent treats each example as its class says."""

import json
import re
import subprocess
import sys
from pathlib import Path

WEB = "web: {command: [a], check: /}"
PLACES = {
    "Spec": "HERE",
    "Group": "groups: {web: {command: [a], HERE}}",
    "Firewall": "firewall: {HERE}, groups: {" + WEB + "}",
    "Check": "services: {web: {checks: [{HERE}]}}",
    "Route": "groups: {" + WEB + "}, routes: {a: {HERE}}",
    "Job": "groups: {" + WEB + "}, jobs: {a: {HERE}}",
    # Only `in` lets a job have such steps beside a group with a sandbox.
    "Step": "sandbox: false, groups: {web: {command: [a], sandbox: true}}, jobs: {a: {in: web, steps: ["
    "{name: a, exec: {command: [a]}}, {name: b, HERE}]}}",
    "Secret": "jobs: {a: {exec: {command: [a]}, secrets: {A: {HERE}}}}",
}
# All keys of these types have the class of the key that they are in.
WHOLE_TYPES = {"Build", "Tool", "Replica", "MachineGroup"}


def read_table():
    for line in Path(__file__).with_suffix(".txt").read_text().splitlines():
        if line and not line.startswith("#"):
            needs, names, *example = line.split(" | ")
            type_name, *keys = names.split()
            yield needs, type_name, keys, "".join(example)


def keys_of_schema(free):
    """The keys that a deployer's spec can reach, each with its type."""
    schema = json.loads(subprocess.check_output(["regrow", "schema"]))
    types = schema.pop("$defs")
    found = set()
    seen = set(WHOLE_TYPES)

    def visit(type_name, node):
        if isinstance(node, list):
            for item in node:
                visit(type_name, item)
        if not isinstance(node, dict):
            return
        for word, value in node.items():
            if word == "properties":
                for key, inside in value.items():
                    found.add((type_name, key))
                    if (type_name, key) in free:
                        visit(f"{type_name}.{key}", inside)
            elif word != "$ref":
                visit(type_name, value)
            elif (named := value.split("/")[-1]) not in seen:
                seen.add(named)
                visit(named, types[named])

    visit("Spec", schema)
    return found


def mismatch(token, refusal):
    """Plans the spec with a token. It must be refused with that pattern, or pass if there is none."""
    command = ["regrow", "deploy", "-C", "shop", "--dry-run", "--token-file", f"{token}.token", *sys.argv[1:]]
    result = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    is_right = result.returncode != 0 and re.search(refusal, result.stdout) if refusal else result.returncode == 0
    return None if is_right else f"with {token}.token: {result.stdout}"


def try_example(needs, type_name, example):
    keys = PLACES[type_name].replace("HERE", example)
    if type_name not in ("Spec", "Step"):
        keys = f"sandbox: true, {keys}"
    Path("shop/regrow.yaml").write_text("{app: shop, external: [blog-web, blog-feed, blog-rows], " + keys + "}")
    if needs == "free":
        return mismatch("plain", None)
    if needs == "never":
        return mismatch("plain", "cannot come from an app|there is no .* `blog-web`|is not known here|exclude each other|only the cluster's spec may")
    refusal = "--secret shared" if needs == "secret" else f"--allow {needs}`"
    return mismatch("plain", refusal) or mismatch(needs, None)


table = list(read_table())
listed = {(type_name, key) for _, type_name, keys, _ in table for key in keys}
existing = keys_of_schema({(type_name, key) for needs, type_name, keys, _ in table if needs == "free" for key in keys})
problems = [f"{key} is not classified" for key in sorted(existing - listed)]
problems += [f"{key} is not in the schema" for key in sorted(listed - existing)]
for needs, type_name, _, example in table:
    if (example or needs != "free") and (problem := try_example(needs, type_name, example)):
        problems.append(f"{needs} | {example}: {problem}")
sys.exit("\n".join(problems) or None)
