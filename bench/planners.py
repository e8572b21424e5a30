"""The pure functions alone: `crates/control/examples/speed.rs`."""

import json
import subprocess

from cluster import EXAMPLES
from figures import Table

TITLE = "Planning and rendering alone"
ROWS = {
    "render_10000_endpoints_ms": ("1,000 services × 10 endpoints rendered into one file", 20),
    "plan_10000_instances_ms": ("planning a view of 10,000 instances", 10),
    "scrape_1000_instances_ms": ("metrics of 1,000 instances in 100 groups, from the view to the text", 50),
}


def section(_quick: bool) -> str:
    first, second = (json.loads(subprocess.check_output([EXAMPLES / "speed", *words])) for words in ([], ["scrape"]))
    table = Table("figure", "wanted", "measured", "met")
    for key, (label, limit) in ROWS.items():
        median, worst = (first | second)[key]
        table.row(label, f"≤ {limit} ms", f"median {median:.1f} ms, worst {worst:.1f} ms", median <= limit)
    return f"\n\n{table}"
