#!/bin/bash
# 2,000 watchers of one service each see every change: 5 changes, or 1,000 with REGROW_FULL=1.
# shellcheck source=tests/registry/lib.sh
. "$(dirname "$0")/lib.sh"

agent 1
changes=${REGROW_FULL:+1000}
python3 "$REPOSITORY/bench/watchers.py" 8500 2000 "${changes:-5}"
