#!/usr/bin/env python3
"""Prints the last lines of scripts/test.sh: the tests that were left out, skipped, flaky or failed, and the totals.

Usage: scripts/test_summary.py JUNIT SKIPPED [LISTING]

JUNIT is nextest's report, and SKIPPED the report of `needs!`. LISTING is the output of `cargo nextest list --message-format json`
with the profile and filters of the run. The exit code is 1 if .config/nextest.toml names a test that is not in that listing.
"""

import json
import re
import sys
from collections import defaultdict
from pathlib import Path
from xml.etree import ElementTree

CONFIG = Path(".config/nextest.toml")


def print_tests(title: str, tests: list[str]) -> None:
    if tests:
        print(f"{title}: {len(tests)}", *sorted(tests), sep="\n    ")


def read_listing(path: Path) -> dict[str, list[str]]:
    """The names of all tests, by nextest's reason to leave them out. The others are under `selected`."""
    tests = defaultdict(list)
    for suite in json.loads(path.read_bytes())["rust-suites"].values():
        for name, test in suite["testcases"].items():
            reason = test["filter-match"].get("reason", "selected")
            tests[reason].append(name)
    return tests


def print_left_out(listing: dict[str, list[str]]) -> None:
    long_tests = listing["default-filter"]
    has_filter = listing["string"] or listing["expression"]
    if has_filter:
        print_tests("Left to make test-all", long_tests)
        return
    print(f"Left to make soak: {len(listing['ignored'])}")
    if long_tests:
        print(f"Left to make test-all: {len(long_tests)} (the long scenarios)")


def unknown_names(listing: dict[str, list[str]]) -> list[str]:
    """nextest ignores a name that matches no test, so a renamed test would lose its settings unnoticed."""
    named = set(re.findall(r"test\(=([\w:]+)\)", CONFIG.read_text(encoding="utf-8")))
    return list(named.difference(*listing.values()))


def read_skipped(path: Path) -> dict[str, list[str]]:
    """The skipped tests, by their missing needs."""
    tests = defaultdict(list)
    for line in sorted(set(path.read_text(encoding="utf-8").splitlines())):
        test, *needs = line.split("\t")
        tests[", ".join(needs)].append(test)
    return tests


def print_results(junit: Path, skipped: dict[str, list[str]]) -> None:
    total = 0
    failed = []
    flaky = []
    # XML forbids these two characters, and the output of a failed test can have them.
    report = re.sub("[\ufffe\uffff]", "", junit.read_text(encoding="utf-8"))
    for case in ElementTree.fromstring(report).iter("testcase"):
        name = f"{case.attrib['classname']} {case.attrib['name']}"
        results = {child.tag for child in case}
        if results & {"failure", "error"}:
            failed.append(name)
        elif results & {"flakyFailure", "flakyError"}:
            flaky.append(name)
        elif name.startswith("@setup-script"):
            continue
        total += 1
    for needs, tests in skipped.items():
        print_tests(f"Skipped for lack of {needs}", tests)
    print_tests("FLAKY, passed only on a retry", flaky)
    print_tests("FAILED", failed)
    # nextest counts a test that `needs!` has skipped as passed.
    skipped_count = sum(len(tests) for tests in skipped.values())
    print(f"{total - len(failed) - skipped_count} passed, {len(failed)} failed, {skipped_count} skipped")


def main(junit: str, skipped: str, listing_file: str = "") -> int:
    unknown = []
    if listing_file:
        listing = read_listing(Path(listing_file))
        print_left_out(listing)
        unknown = unknown_names(listing)
        print_tests(f"Tests in {CONFIG} that do not exist", unknown)
    print_results(Path(junit), read_skipped(Path(skipped)))
    return 1 if unknown else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
