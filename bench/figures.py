"""Figures as a reader sees them."""

import statistics
import subprocess
from collections.abc import Sequence
from typing import Optional


def quantile(values, q):
    values = sorted(values)
    return values[min(len(values) - 1, int(q * len(values)))]


def spread(values, form):
    """The median, and the least and the greatest."""
    median = form.format(statistics.median(values))
    if len(values) == 1:
        return median
    return f"{median} ({form.format(min(values))} to {form.format(max(values))})"


def version(*command):
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return (done.stdout + done.stderr).strip().splitlines()[0]


class Table:
    """A table in Markdown; each row is printed when it is there."""

    def __init__(self, *heads):
        self.heads = heads
        self.rows = []

    def row(self, *cells):
        cells = [("**no**", "yes")[cell] if isinstance(cell, bool) else cell for cell in cells]
        self.rows.append(cells)
        print(" | ".join(cells), flush=True)

    def __str__(self):
        lines = [self.heads, ["---"] * len(self.heads), *self.rows]
        return "\n".join(f"| {' | '.join(line)} |" for line in lines)


class PeerTable(Table):
    """Figures of Regrow beside those of a peer. The ratio is that of the medians."""

    def __init__(self, title: str, peer: str) -> None:
        super().__init__(title, "Regrow", peer, "ratio", "wanted", "met")

    def compare(self, label: str, form: str, ours: Sequence[float], theirs: Sequence[float], limit: Optional[float] = None,
                is_for_all: bool = False) -> None:
        """`limit` is for Regrow's median, or for all its values."""
        median, base = statistics.median(ours), statistics.median(theirs)
        word, judged = ("all ", max(ours)) if is_for_all else ("", median)
        goal = ("", "") if limit is None else (f"{word}≤ {limit:,g}", judged <= limit)
        self.row(label, spread(ours, form), spread(theirs, form), f"{float(f'{median / base:.2g}'):g}" if base else "", *goal)
