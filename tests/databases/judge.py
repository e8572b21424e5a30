"""Compares what writer.py has printed with the rows that the database has. Usage: judge.py STORED_IDS OUTPUT…

Each promotion begins a timeline. So there were two primaries if a timeline has two servers, or if a commit began on one timeline
after a later timeline had acknowledged a commit.
"""

import sys
from pathlib import Path
from typing import NamedTuple


class Commit(NamedTuple):
    row: str
    timeline: int
    server: str
    began: float
    acknowledged: float


def read(path):
    for line in Path(path).read_text().splitlines():
        row, timeline, server, began, acknowledged = line.split()
        yield Commit(row, int(timeline), server, float(began), float(acknowledged))


def of_second_primaries(commits):
    firsts = {}
    for commit in sorted(commits, key=lambda commit: commit.acknowledged):
        firsts.setdefault(commit.timeline, commit)

    def is_superseded(commit):
        return any(first.timeline > commit.timeline and first.acknowledged < commit.began for first in firsts.values())

    return [commit for commit in commits if commit.server != firsts[commit.timeline].server or is_superseded(commit)]


stored = set(Path(sys.argv[1]).read_text().split())
commits = [commit for path in sys.argv[2:] for commit in read(path)]
lost = [commit for commit in commits if commit.row not in stored]
split = of_second_primaries(commits)
timelines = len({commit.timeline for commit in commits})
print(f"{len(commits)} commits on {timelines} timelines: {len(lost)} lost, {len(split)} by a second primary")
for commit in lost[:3] + split[:3]:
    print(commit)
sys.exit(1 if lost or split or not commits else 0)
