"""The changed line of `builds.py`, beside release 0.2.0, which is built first. Needs root."""

import os
import statistics
import subprocess

import trial
from builds import MIRROR, by_regrow, prepare, shell, time_deploys
from cluster import ROOT
from figures import PeerTable
from trial import Figures

TITLE = "One changed line of Django, beside release 0.2.0"
COMMIT = "79790ea"
LIVE_RATIO_MAX = 1 / 3


def build() -> str:
    """Returns the path of the binary."""
    return subprocess.check_output([ROOT / "scripts/build-release.sh", COMMIT, "release"], text=True).strip()


def by_last_release(count: int) -> Figures:
    regrow = build()
    prepare(regrow)
    os.environ.update(PIP_INDEX_URL=f"{MIRROR}/pypi", PIP_TRUSTED_HOST="10.78.0.254")
    shell(f"sed -i /^sandbox:/d shop/regrow.yaml; '{regrow}' deploy -C shop")
    return time_deploys(regrow, count)


def section(quick: bool) -> str:
    count = 2 if quick else 5
    # The build needs the network, which a trial does not have.
    build()
    ours = trial.run(by_regrow, count, 0)
    earlier = trial.run(by_last_release, count)
    live_max_s = round(LIVE_RATIO_MAX * statistics.median(earlier["live"]), 1)
    table = PeerTable(f"{count} changes, s", "release 0.2.0")
    table.compare("until it is live", "{:.1f}", ours["live"], earlier["live"], live_max_s)
    table.compare("until the command exits", "{:.1f}", ours["done"], earlier["done"])
    return f"\n\n{table}"
