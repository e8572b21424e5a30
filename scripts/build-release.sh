#!/bin/bash
# Builds the binary of an earlier commit, unless it is there already, and prints its path. It needs the repository's history.
# Usage: scripts/build-release.sh COMMIT [PROFILE]
set -euo pipefail
cd "$(dirname "$0")/.."
commit=${1:?a commit, such as 7c67dd9}
profile=${2:-dev}
program=$PWD/target/released/regrow-$commit${2:+-$2}
if [ ! -x "$program" ]; then
    work=$PWD/target/released/$commit
    mkdir -p "$work"
    git archive "$commit" | tar -x -C "$work"
    (cd "$work" && CARGO_TARGET_DIR=target CARGO_PROFILE_DEV_DEBUG=0 CARGO_INCREMENTAL=0 cargo build --locked --profile "$profile" -p regrow) >&2
    mv "$work/target/${profile/dev/debug}/regrow" "$program"
    rm -rf "$work"
fi
echo "$program"
