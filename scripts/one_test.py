#!/usr/bin/env python3
"""Runs the tests whose names contain NAME, and builds only the test programs that have them.

Usage: scripts/one_test.py NAME [FLAG OF NEXTEST…]

nextest can filter only what it has built, so this script finds the tests in the sources first.
CRATE=control limits the search to one crate; NAME may then be empty.
"""

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

TEST = re.compile(r"#\[(?:tokio::)?test\b.*?\bfn (\w+)", re.DOTALL)
INLINE_MODULE = re.compile(r"^mod (\w+) \{$", re.MULTILINE)


@dataclass(frozen=True)
class Target:
    """A test program: the unit tests of a library or binary, or an integration test."""

    package: str
    kind: str
    name: str
    root: Path


def targets() -> Iterator[Target]:
    metadata = json.loads(subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version=1"]))
    for package in metadata["packages"]:
        for target in package["targets"]:
            if target["test"]:
                yield Target(package["name"], target["kind"][0], target["name"], Path(target["src_path"]))


def tests(target: Target) -> Iterator[tuple[str, bool]]:
    """The names of a program's tests, such as `group::tests::scales_up`, and whether each is only for soak."""
    for path in target.root.parent.rglob("*.rs"):
        parts = () if path == target.root else path.relative_to(target.root.parent).with_suffix("").parts
        modules = [part for part in parts if part != "mod"]
        text = path.read_text(encoding="utf-8")
        for test in TEST.finditer(text):
            inline = INLINE_MODULE.findall(text, 0, test.start())[-1:]
            yield "::".join([*modules, *inline, test[1]]), "#[ignore" in test[0]


def selections(found: list[Target]) -> Iterator[list[str]]:
    """Cargo's flags for these programs. They keep the features of `make test`, so that no dependency is built twice."""
    if libraries := [f"--package={target.package}" for target in found if target.kind == "lib"]:
        # With `--workspace`, `--lib` would build all libraries. The binary has none, but it enables the same features.
        yield [*libraries, "--package=regrow", "--lib"]
    if others := [f"--{target.kind}={target.name}" for target in found if target.kind != "lib"]:
        yield ["--workspace", *others]


def main(name: str = "", *flags: str) -> int:
    crate = os.environ.get("CRATE")
    if not name and not crate:
        print("name a test or a crate: make t T=NAME, or make t CRATE=control", file=sys.stderr)
        return 2
    candidates = [target for target in targets() if not crate or target.package in (crate, f"regrow-{crate}")]
    if not candidates:
        crates = sorted({target.package.removeprefix("regrow-") for target in targets()})
        print(f"there is no crate {crate!r}; there are {', '.join(crates)}", file=sys.stderr)
        return 2
    matches = [(target, is_soak) for target in candidates for test, is_soak in tests(target) if name in test]
    found = list(dict.fromkeys(target for target, _ in matches))
    if not found:
        print(f"no test{f' of the crate {crate}' if crate else ''} has {name!r} in its name", file=sys.stderr)
        return 2
    if all(is_soak for _, is_soak in matches) and not any(flag.startswith("--run-ignored") for flag in flags):
        print(f"{name!r} is only for `make soak`; to run it here, add FLAGS='--run-ignored all'", file=sys.stderr)
        return 2
    nextest = ["cargo", "nextest", "run", "--locked", "--status-level=pass", *flags]
    codes = [subprocess.call([*nextest, *selection, name]) for selection in selections(found)]
    return int(any(codes))


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
