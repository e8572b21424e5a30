"""Copies some packages of conda-forge into a channel of their own, for hosts without the internet.

Usage: conda_mirror.py FOLDER PACKAGE[,PACKAGE…]…   Each list is resolved by itself, with its dependencies.
"""

import json
import subprocess
import sys
import tempfile
import urllib.request
from pathlib import Path
from typing import Any

# The installer that `crates/build/src/conda` asks for.
INSTALLER = "micromamba-2.9.0-0.tar.bz2"
Record = dict[str, Any]


def resolve(packages: list[str]) -> list[Record]:
    with tempfile.TemporaryDirectory() as empty:
        command = ["micromamba", "create", "--dry-run", "--json", "-p", f"{empty}/new", "--override-channels", "-c", "conda-forge"]
        records: list[Record] = json.loads(subprocess.check_output([*command, *packages]))["actions"]["LINK"]
        return records


def download(url: str, channel: Path) -> None:
    file = channel.joinpath(*url.split("/")[-2:])
    file.parent.mkdir(parents=True, exist_ok=True)
    if not file.exists():
        urllib.request.urlretrieve(url, file)


def main(channel: Path, lists: list[str]) -> None:
    # Every channel has this index, also without such a package.
    indexes: dict[str, Record] = {"noarch": {"packages": {}, "packages.conda": {}}}
    for record in (record for packages in lists for record in resolve(packages.split(","))):
        url = record.pop("url")
        del record["channel"]
        download(url, channel)
        if record["subdir"] != "noarch":
            download(url.replace(record["fn"], INSTALLER), channel)
        index = indexes.setdefault(record["subdir"], {"packages": {}, "packages.conda": {}})
        index["packages.conda" if url.endswith(".conda") else "packages"][record["fn"]] = record
    for platform, index in indexes.items():
        (channel / platform).mkdir(exist_ok=True)
        (channel / platform / "repodata.json").write_text(json.dumps({"info": {"subdir": platform}, **index}))


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2:])
