#!/bin/bash
# Runs `make check`, `make test`, `make test-all` or `make soak`, and ends with a summary that names every failed, flaky or skipped test.
# Usage: scripts/test.sh check|test|test-all|soak [FLAG OF NEXTEST…]. With flags, the linters do not run.
set -euo pipefail
cd "$(dirname "$0")/.."

size=${1:?check, test, test-all or soak}
shift
targets=(--workspace --tests) slots=$((2 * $(nproc))) profile=default flags=()
case $size in
check) targets=(--workspace --lib --bin=regrow --test={gossip,repository,sim,spec,translate}) slots=$(nproc) profile=check ;;
test) profile=short ;;
test-all) ;;
soak)
    export REGROW_FULL=1
    slots=$(nproc) profile=soak flags=(--run-ignored all)
    ;;
*) echo "test.sh: $size is not check, test, test-all or soak" >&2 && exit 2 ;;
esac

work=$(mktemp -d)
lint='' install=''
# The linters have a process group of their own, so that they stop with all that they have started. An installation is not cut short.
trap '[ -z "$lint" ] || kill -- "-$lint" 2>/dev/null || true; [ -z "$install" ] || wait; rm -rf "$work"' EXIT

# Root installs while the tests compile. For other users, sudo may have to ask for a password.
if [ "$(id -u)" = 0 ]; then
    scripts/install.sh "$size" &
    install=$!
else
    scripts/install.sh "$size"
fi

# Huge pages for the compiler's allocator.
MALLOC_CONF=thp:always cargo test --locked --no-run "${targets[@]}"
[ -z "$install" ] || wait "$install"
install=''

# The linters use the processor time that the tests leave. Clippy reuses the macros and build scripts of their build.
if [ $# = 0 ] && [ "$size" != soak ]; then
    set -m
    nice -n 10 scripts/lint.sh </dev/null >"$work/lint" 2>&1 &
    lint=$!
    set +m
fi

# A version manager's `python3` can be a script that takes ten times as long to start as Python itself.
if python=$(python3 -c 'import os, sys; print(os.path.realpath(sys.executable))' 2>/dev/null); then
    mkdir "$work/bin" && chmod 755 "$work" "$work/bin" && ln -s "$python" "$work/bin/python3"
    PATH=$work/bin:$PATH
fi

status=0
export REGROW_SKIPPED=$work/skipped
touch "$REGROW_SKIPPED"
report=target/nextest/$profile/junit.xml
rm -f "$report"
# Only .ci/run allows a retry.
flags+=(--profile "$profile" --test-threads "$slots" --retries "${REGROW_TEST_RETRIES:-0}")
cargo nextest run --locked "${targets[@]}" "${flags[@]}" "$@" || status=$?

if [ -n "$lint" ]; then
    echo "Waiting for the linters."
    if wait "$lint"; then echo "The linters passed."; else
        status=1
        grep -vE '^ +(Checking|Compiling|Download|Blocking)' "$work/lint" || true
        echo "The linters FAILED."
    fi
    lint=''
fi

if [ -e "$report" ]; then
    listing=()
    if [[ $size = test* ]]; then
        list=(cargo nextest list --locked --cargo-quiet "${targets[@]}" --profile "$profile" --message-format json)
        # It takes the filters of the run, but refuses flags such as --no-capture.
        "${list[@]}" "$@" >"$work/listing" 2>/dev/null || "${list[@]}" >"$work/listing"
        listing=("$work/listing")
    fi
    scripts/test_summary.py "$report" "$REGROW_SKIPPED" "${listing[@]}" || status=1
elif [ "$status" = 0 ]; then
    echo "nextest wrote no $report, so skipped and flaky tests cannot be named." >&2
    status=1
fi
[ "$status" = 0 ] || echo "FAILED: see above." >&2
exit "$status"
