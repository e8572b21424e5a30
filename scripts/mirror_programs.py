#!/usr/bin/env python3
"""Adds the files of features/programs/programs.lock to a mirror, for nodes without the internet.

Usage: mirror_programs.py FOLDER [ARCHITECTURE]   The architecture is by default that of this machine.
"""

import hashlib
import platform
import sys
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

LOCK = Path(__file__).resolve().parent.parent / "features/programs/programs.lock"
# As in features/programs/src/catalog.rs.
ORIGINS = {
    "conda": ["https://conda.anaconda.org/conda-forge/{path}"],
    "debian": ["https://deb.debian.org/debian/{path}", "https://snapshot.debian.org/file/{sha1}"],
    "pypi": ["https://files.pythonhosted.org/{path}"],
}


def download(urls: list[str], sha256: str) -> bytes:
    failures = []
    for url in urls:
        try:
            with urllib.request.urlopen(url, timeout=180) as response:
                content: bytes = response.read()
        except urllib.error.URLError as error:
            failures.append(f"{url}: {error}")
            continue
        if hashlib.sha256(content).hexdigest() == sha256:
            return content
        failures.append(f"{url}: it has another SHA-256")
    sys.exit("\n".join([*failures, "If the file was withdrawn, scripts/lock_programs.py pins its successor."]))


def main(mirror: Path, wanted_architecture: str = platform.machine()) -> None:
    for line in LOCK.read_text().splitlines():
        if line.startswith("#"):
            continue
        _, architecture, origin, _, sha256, path, *sha1 = line.split()
        file = mirror / path if origin == "conda" else mirror / "sources" / Path(path).name
        if architecture != wanted_architecture or file.exists():
            continue
        urls = [url.format(path=urllib.parse.quote(path), sha1="".join(sha1)) for url in ORIGINS[origin]]
        content = download(urls, sha256)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(content)


if __name__ == "__main__":
    main(Path(sys.argv[1]), *sys.argv[2:])
