"""Starts every complete spec of the manual and of the toolbox with a real agent.

A block of YAML with a top-level `cluster:` is a complete spec. The words after a fence's language mean:

    complete NAME   one file of a spec that is a folder; a page has at most one such spec
    wrong           the spec must be refused
    file NAME       a file that the page's specs need

Healthy means what `regrow status` says. Jobs are not run, nobody logs in and no notification is sent; other tests do that.
Each case has its own folder, processes and network, which has only loopback. This needs root.

usage: guide_specs.py REGROW [PAGE …]
"""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
WAIT_S = 60
PARALLEL = 4
# Replaces every outside service. It accepts connections and answers nothing.
STUB_PORT = 9000
STUB = f"127.0.0.1:{STUB_PORT}"

# Files of `examples/` that a page tells its reader to use.
WEB = ["web/server.py", "template/haproxy.cfg.j2"]
EXAMPLES = {
    "builds.md": ["delivery/api"],
    "checks.md": WEB,
    "domains.md": WEB,
    "replicas.md": WEB,
    "scripts.md": ["scripts/cgi-bin"],
    "secrets.md": WEB,
    "spec.md": WEB,
    "templates.md": WEB,
}
# Commands that use the part of a spec that an agent does not start by itself.
COMMANDS = {
    "builds": ["build"],
    "replica": ["up", "--as", "test-42", "--scale", "0.1"],
}
# These specs cannot become healthy without an outside service. The agent must accept them and call the stub.
OUTSIDE = {
    "provider: ec2": "machines need EC2; tests/ec2 starts them at an emulator",
    "git: https://": "the repository is at a forge; tests/deploy deploys from real ones",
    "app_token:": "Socket Mode needs Slack; tests/chat has a mock of it",
}
# These pages write their specs with shell commands, which another test runs.
RUN_ELSEWHERE = {
    "cluster-by-hand.md": "tests/cluster/guides.rs",
    "cluster.md": "tests/cluster/guides.rs",
    "containers.md": "tests/docker/web.rs",
    "git.md": "tests/deploy/mod.rs",
}


class Failure(Exception):
    """A page says something that is not true."""


class Block(NamedTuple):
    line: int
    words: list[str]
    text: str


class Case(NamedTuple):
    page: Path
    block: Block

    def __str__(self) -> str:
        return f"{self.page.relative_to(ROOT)}:{self.block.line}"


def blocks(page: Path) -> list[Block]:
    text = page.read_text()
    fences = re.finditer(r"^( *)```([^\n]*)\n(.*?)^\1```$", text, re.MULTILINE | re.DOTALL)
    return [Block(text.count("\n", 0, it.start()) + 1, it[2].split(), re.sub(f"(?m)^{it[1]}", "", it[3])) for it in fences]


def named_blocks(page: Path, mark: str) -> dict[str, str]:
    return {block.words[2]: block.text for block in blocks(page) if len(block.words) == 3 and block.words[1] == mark}


def find_pages() -> list[Path]:
    """All pages for users, except the generated one."""
    patterns = ["*.md", "guide/*.md", "reference/*.md", "toolbox/*.md"]
    return sorted(page for pattern in patterns for page in DOCS.glob(pattern) if page.name != "commands.md")


def find_cases() -> Iterator[Case]:
    for page in find_pages():
        for block in blocks(page):
            if not re.search(r"(?m)^cluster:", block.text):
                continue
            if block.words[:1] == ["yaml"]:
                yield Case(page, block)
            elif block.words != ["console", "run"] or page.name not in RUN_ELSEWHERE:
                raise Failure(f"{Case(page, block)}: no test starts this spec; put it in a block of YAML")
            elif f'"{page.relative_to(DOCS)}"' not in (ROOT / RUN_ELSEWHERE[page.name]).read_text():
                raise Failure(f"{RUN_ELSEWHERE[page.name]} does not run {page.name}")


def shell(command: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, shell=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=2 * WAIT_S, check=False)


def regrow(*words: str, stdin: str = "", code: int = 0) -> str:
    done = subprocess.run(["regrow", *words], input=stdin, capture_output=True, text=True, timeout=2 * WAIT_S, check=False)
    if done.returncode != code:
        raise Failure(f"`regrow {shlex.join(words)}` exited with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout


def start(*words: str) -> subprocess.Popen[bytes]:
    with open("agent.log", "ab") as log:
        return subprocess.Popen(["regrow", *words], stdin=subprocess.DEVNULL, stdout=log, stderr=log)


def wait_for_start(process: subprocess.Popen[bytes], has_started: Callable[[], bool]) -> None:
    deadline = time.monotonic() + WAIT_S
    while not has_started():
        if process.poll() is not None or time.monotonic() > deadline:
            raise Failure("the agent does not start")
        time.sleep(0.02)


@contextmanager
def agent(data: str, *flags: str) -> Iterator[None]:
    process = start("agent", "--data", data, *flags)
    wait_for_start(process, Path(data, "regrow.sock").exists)
    regrow("status", "--data", data, "--wait", f"{WAIT_S}s")
    yield
    regrow("down", "--data", data)
    if process.wait(WAIT_S) != 0:
        raise Failure(f"the agent exited with {process.returncode}")


def localize(spec: str) -> str:
    """Replaces the spec's outside hosts with the stub, and moves its absolute paths into the current folder."""
    spec = re.sub(r"(?<=://)(?<!s3://)(?!127\.0\.0\.1|\$)[\w.-]+(:\d+)?", STUB, spec)
    spec = re.sub(r"(?m)^( *host:) \S+", r"\1 127.0.0.1", spec)
    spec = re.sub(r"(?m)^( *)slack:\n", rf"\g<0>\1  url: http://{STUB}\n", spec)
    spec = re.sub(r"(domain: \w+)\.example\.com", r"\1.test", spec)
    spec = spec.replace("slack: {", f'slack: {{url: "http://{STUB}", ')
    return re.sub(r"(?<= )/(etc|srv|var)/", rf"{Path.cwd()}/\1/", spec)


def write(name: str, text: str) -> None:
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(text)


def write_files(case: Case) -> str:
    """Writes the spec and its files, and returns the text of the spec."""
    for example in EXAMPLES.get(case.page.name, []):
        source = ROOT / "examples" / example
        if source.is_dir():
            shutil.copytree(source, source.name)
        else:
            shutil.copy(source, source.name)
    for name, text in named_blocks(case.page, "file").items():
        write(name, text)
    parts = named_blocks(case.page, "complete") if len(case.block.words) == 3 else {"regrow.yaml": case.block.text}
    for name, text in parts.items():
        write(name, localize(text))
    return "\n".join(parts.values())


def write_credentials(spec: str) -> None:
    for name in re.findall(r"\{file: ([^}]+)\}", localize(spec)):
        write(name, f"http://{STUB}/" if name.endswith(".url") else "placeholder")
    os.environ.update(dict.fromkeys(re.findall(r"\{env: (\w+)\}", spec), "placeholder"))
    regrow("secret", "new-key", os.environ["REGROW_MASTER_KEY_FROM"])


def start_spec(case: Case) -> str:
    spec = write_files(case)
    if "wrong" in case.block.words:
        regrow("up", code=2)
        return "refused"
    write_credentials(spec)
    reason = next((reason for mark, reason in OUTSIDE.items() if mark in spec), None)
    with socket.create_server(("127.0.0.1", STUB_PORT)) as stub, agent(".regrow"):
        for name in sorted(set(re.findall(r"\{secret: ([\w-]+)", spec))):
            regrow("secret", "set", name, stdin="placeholder")
        regrow("apply", ".")
        if reason:
            stub.settimeout(WAIT_S)
            stub.accept()[0].close()
            stub.close()
            return f"applied, and the agent calls the outside service ({reason})"
        status = json.loads(regrow("status", "--wait", f"{WAIT_S}s", "--json"))
        health = status["health"]
        # No off-site target is in reach; tests/backups has real ones.
        if "to: s3://" in spec and {problem["kind"] for problem in status.get("problems", [])} == {"backup"}:
            health = status["health_of_spec"]
        if health != "healthy":
            raise Failure(f"the cluster is {health}")
        for section, words in COMMANDS.items():
            if f"\n{section}:" in spec:
                regrow(*words)
        # A page may show how to run a second agent beside the first.
        for flags in re.findall(r"(?m)^ +\$ regrow agent --data /var/lib/other (.*)", case.page.read_text()):
            with agent("other", *flags.split()):
                pass
    return "healthy"


def run_inside(name: str) -> int:
    """Runs one case as the first process of its namespaces. When it exits, the kernel ends all that is left."""
    case = next(case for case in find_cases() if str(case) == name)
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    try:
        print(start_spec(case))
    except (Failure, OSError, subprocess.TimeoutExpired) as error:
        print(f"FAILED: {error}\n{shell('regrow status --data .regrow; tail -n 20 agent.log').stdout}")
        return 1
    return 0


def run_isolated(case: Case, program: Path) -> bool:
    with tempfile.TemporaryDirectory(prefix="regrow-guide-") as folder:
        # A group may run as another user.
        os.chmod(folder, 0o755)
        environment = {
            "PATH": f"{program.parent}:/usr/sbin:/usr/bin:/sbin:/bin:{os.environ['PATH']}",
            "HOME": folder,
            "LANG": "C.UTF-8",
            "REGROW_MASTER_KEY_FROM": f"{folder}/master.key",
            "DOCKER_HOST": f"unix://{folder}/no-docker.sock",
            "AWS_ENDPOINT_URL": f"http://{STUB}",
            "AWS_EC2_METADATA_SERVICE_ENDPOINT": f"http://{STUB}",
            "AWS_ACCESS_KEY_ID": "placeholder",
            "AWS_SECRET_ACCESS_KEY": "placeholder",
        }
        unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
        command = [*unshare, sys.executable, str(Path(__file__).resolve()), "--inside", str(case)]
        begin = time.monotonic()
        done = subprocess.run(command, cwd=folder, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    print(f"{case} ({time.monotonic() - begin:.1f} s): {done.stdout.rstrip()}", flush=True)
    return done.returncode == 0


def main() -> int:
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    first, *rest = sys.argv[1:]
    if first == "--inside":
        return run_inside(rest[0])
    cases = [case for case in find_cases() if not rest or case.page.name in rest]
    if not cases:
        sys.exit("guide_specs.py: these pages have no complete spec")
    program = Path(first).resolve()
    with ThreadPoolExecutor(PARALLEL) as pool:
        passed = list(pool.map(lambda case: run_isolated(case, program), cases))
    print(f"{sum(passed)} of {len(passed)} passed")
    return 0 if all(passed) else 1


if __name__ == "__main__":
    sys.exit(main())
