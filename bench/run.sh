#!/bin/sh
# Measures everything and rewrites bench/RESULTS.md. See bench/README.md.
# Usage: bench/run.sh [SECTION …]     needs root for the network namespaces of `containers`, `node_death`, `workers` and `gossip`
set -eu
cd "$(dirname "$0")/.."
cargo build --release --locked -p regrow -p regrow-agent --bin regrow --example simulated_workers
cargo build --release --locked -p regrow-control -p regrow-store --examples
exec python3 -B bench/bench.py "$@"
