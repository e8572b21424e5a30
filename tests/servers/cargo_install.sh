#!/bin/bash
# `cargo install --git` gives a Regrow that runs the example outside the checkout. It installs the last commit.
set -euo pipefail
repository=$(realpath "$(dirname "$0")/../..")
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
builds=$repository/target/installed
# Cargo takes a checkout from git for unchanged, so it would reuse the crates of an earlier commit. The dependencies stay.
rm -rf "$builds"/debug/.fingerprint/regrow*
cargo install --locked --debug --git "file://$repository" --root . --target-dir "$builds" regrow
bin/regrow example shop
cd shop
# shellcheck disable=SC2016 # the inner shell expands it
PATH=$folder/bin:$PATH:/usr/sbin unshare --net --pid --fork --kill-child --mount-proc bash -euc '
    ip link set lo up
    regrow up &
    page=$(curl -fsS --noproxy "*" --retry 60 --retry-delay 1 --retry-all-errors http://127.0.0.1:8080/)
    [[ $page = *web-* ]]
    regrow down'
