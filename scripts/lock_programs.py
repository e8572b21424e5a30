#!/usr/bin/env python3
"""Pins the newest files of the programs in features/programs/programs.json, and writes them to programs.lock beside it.

It needs micromamba and apt. Debian's files are downloaded by apt, which verifies their signatures.
"""

import hashlib
import json
import os
import subprocess
import sys
import tempfile
import urllib.parse
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

FOLDER = Path(__file__).resolve().parent.parent / "features/programs"
HEADER = """\
# The files of the programs in programs.json. scripts/lock_programs.py writes this list.
# SET ARCHITECTURE ORIGIN BYTES SHA256 PATH, and for Debian the SHA-1, by which its archive of old files finds them.
"""
OLDEST_GLIBC = "2.28"
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"


class Architecture(NamedTuple):
    name: str
    of_conda: str
    of_debian: str


class File(NamedTuple):
    origin: str
    size: int
    sha256: str
    path: str
    sha1: str = ""


ARCHITECTURES = [Architecture("x86_64", "linux-64", "amd64"), Architecture("aarch64", "linux-aarch64", "arm64")]


def from_conda(packages: list[str], architecture: Architecture, work: Path) -> list[File]:
    """In the order of their installation. Empty: the channel cannot satisfy the list."""
    command = ["micromamba", "create", "--dry-run", "--json", "--prefix", str(work / "prefix"), "--override-channels"]
    command += ["--channel", "conda-forge", "--platform", architecture.of_conda, *packages]
    solved = subprocess.run(command, env=os.environ | {"CONDA_OVERRIDE_GLIBC": OLDEST_GLIBC}, capture_output=True, check=False)
    if solved.returncode != 0:
        return []
    records = json.loads(solved.stdout)["actions"]["LINK"]
    return [File("conda", record["size"], record["sha256"], f"{record['subdir']}/{record['fn']}") for record in records]


def debian_mirror() -> str:
    listed = subprocess.check_output(["apt-get", "download", "--print-uris", "hostname"], text=True)
    return listed.split("'")[1].split("/pool/")[0]


def from_debian(wanted: str, architecture: Architecture, work: Path) -> File:
    suite, package = wanted.split("/")
    state = work / f"{suite}-{architecture.of_debian}"
    options = {
        "Dir::State": state,
        "Dir::State::status": state / "status",
        "Dir::Cache": state,
        "Dir::Etc::sourcelist": state / "sources.list",
        "Dir::Etc::sourceparts": "-",
        "APT::Architecture": architecture.of_debian,
        "APT::Architectures": architecture.of_debian,
        "APT::Sandbox::User": "root",
        "APT::Update::Error-Mode": "any",
    }
    apt = ["apt-get", "-qq", *(f"-o{name}={value}" for name, value in options.items())]
    if not state.exists():
        (state / "lists/partial").mkdir(parents=True)
        (state / "status").touch()
        (state / "sources.list").write_text(f"deb [signed-by={KEYRING}] {debian_mirror()} {suite} main\n")
        subprocess.run([*apt, "update"], check=True)
    with tempfile.TemporaryDirectory() as empty:
        url, name, *_ = subprocess.check_output([*apt, "download", "--print-uris", package], cwd=empty, text=True).split()
        subprocess.run([*apt, "download", package], cwd=empty, check=True)
        content = Path(empty, name).read_bytes()
    path = "pool/" + urllib.parse.unquote(url.strip("'")).split("/pool/")[1]
    return File("debian", len(content), hashlib.sha256(content).hexdigest(), path, hashlib.sha1(content).hexdigest())


def from_pypi(project: str) -> File:
    """The wheel of its newest release, or else the source. Both projects are pure Python."""
    with tempfile.TemporaryDirectory() as empty:
        command = [sys.executable, "-m", "pip", "install", "--quiet", "--dry-run", "--ignore-installed", "--no-deps"]
        subprocess.run([*command, "--report", f"{empty}/report", project], check=True)
        url = json.loads(Path(empty, "report").read_text())["install"][0]["download_info"]["url"]
    with urllib.request.urlopen(url) as response:
        content = response.read()
    return File("pypi", len(content), hashlib.sha256(content).hexdigest(), urllib.parse.urlsplit(url).path.lstrip("/"))


def lines(work: Path) -> Iterator[str]:
    for name, wanted in json.loads((FOLDER / "programs.json").read_text()).items():
        of_pypi = [from_pypi(project) for project in wanted.get("pypi", [])]
        for architecture in ARCHITECTURES:
            of_conda = from_conda(wanted["conda"], architecture, work)
            if not of_conda:
                print(f"{name}: conda-forge has no solution for {architecture.name}, so nodes will look for one", file=sys.stderr)
            of_debian = [from_debian(package, architecture, work) for package in wanted.get("debian", [])]
            for file in of_conda + of_debian + of_pypi:
                yield " ".join([name, architecture.name, *map(str, file)]).rstrip() + "\n"


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        text = HEADER + "".join(lines(Path(folder)))
    (FOLDER / "programs.lock").write_text(text)
