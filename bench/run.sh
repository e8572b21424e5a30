#!/bin/sh
# Measures everything and rewrites bench/RESULTS.md. See bench/README.md.
# Usage: bench/run.sh [SECTION …]     needs root, for its namespaces
set -eu
cd "$(dirname "$0")/.."
cargo build --release --locked -p regrow -p regrow-bench
case " $* " in *" planners "* | *" engine "*) cargo build --release --locked -p regrow-control -p regrow-store --examples ;; esac
exec python3 -B bench/bench.py "$@"
