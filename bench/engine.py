"""The store's engine alone, without API or network: `crates/store/examples/engine.rs`."""

import re
import subprocess

from cluster import EXAMPLES
from figures import Table

TITLE = "The store's engine alone, durability on"


def tables(output):
    """The example's output as tables. Start-up and memory are left to `etcd.py`, which measures them in the whole agent."""
    writes = Table("writers", "puts/s", "p50, ms", "p99, ms")
    first_step = output.split("-- fill")[0]
    for writers, rate, p50, p99 in re.findall(r"(\d+) writers: +(\d+) puts/s +p50 (\S+) ms +p99 (\S+) ms", first_step):
        writes.row(writers, f"{int(rate):,}", p50, p99)
    others = Table("figure", "measured")
    for name, pattern, form in (
        ("a watch from a past revision", r"watch from the past: (\d+)", "{:,.0f} events/s"),
        ("writing 1,000,000 keys", r"filled 1000000 keys in (\S+) s", "{:.1f} s"),
        ("one reader", r"one reader: (\d+)", "{:,.0f} gets/s"),
        ("ranges of 1,000 keys", r"ranges of 1,000: (\d+)", "{:,.0f} keys/s"),
        ("a compaction, until the old versions are dropped", r"versions given up in (\S+) s", "{:.2f} s"),
        ("the slowest put during a compaction", r"longest (\S+) ms", "{:.1f} ms"),
    ):
        found = re.search(pattern, output)
        if not found:
            raise SystemExit(f"engine.py: the example printed no figure for {name}")
        others.row(name, form.format(float(found[1])))
    return f"{writes}\n\n{others}\n"


def section(_quick):
    """The section of RESULTS.md."""
    done = subprocess.run([EXAMPLES / "engine"], capture_output=True, check=True, text=True)
    return f"Each writer waits for its acknowledgement.\n\n{tables(done.stdout)}"
