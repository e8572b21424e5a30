#!/bin/bash
# Builds the binary for the end-to-end tests, and tells them its path. nextest runs this first; see .config/nextest.toml.
# REGROW_BUILT=PATH tests another build, such as the optimised one.
set -euo pipefail
[ -z "${REGROW_BUILT:-}" ] || exit 0
# Cargo builds a crate's binary for its integration test. `cargo build` would use other features, and build much again.
cargo test --workspace --locked --test reference --no-run --message-format json-render-diagnostics |
    sed -n 's|.*"executable":"\([^"]*/regrow\)".*|REGROW_BUILT=\1|p' >>"$NEXTEST_ENV"
