#!/bin/bash
# Runs `make check`, `make test` or `make soak`, and ends with a summary that names every skipped test.
# Usage: scripts/test.sh check|test|soak [FLAG OF NEXTEST…]. With flags, the linters do not run.
set -euo pipefail
cd "$(dirname "$0")/.."

size=${1:?check, test or soak}
shift
targets=(--workspace --tests) slots=$((2 * $(nproc))) profile=default flags=()
case $size in
check) targets=(--workspace --lib --bin=regrow --test={gossip,repository,sim,spec,translate}) slots=$(nproc) profile=check ;;
test) [ "${CI:-}" != true ] || profile=ci ;;
soak)
    export REGROW_FULL=1
    slots=$(nproc) profile=soak flags=(--run-ignored all)
    ;;
*) echo "test.sh: $size is not check, test or soak" >&2 && exit 2 ;;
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
cargo nextest run --locked "${targets[@]}" --profile "$profile" --test-threads "$slots" "${flags[@]}" "$@" || status=$?

if [ -n "$lint" ]; then
    echo "Waiting for the linters."
    if wait "$lint"; then echo "The linters passed."; else
        status=1
        grep -vE '^ +(Checking|Compiling|Download|Blocking)' "$work/lint" || true
        echo "The linters FAILED."
    fi
    lint=''
fi

# nextest counts a test that was skipped by `needs!` as passed. The last line corrects that.
sort -u "$REGROW_SKIPPED" | awk -F '\t' '
    { needs = $2; for (i = 3; i <= NF; i++) needs = needs ", " $i; tests[needs] = tests[needs] "\n    " $1; count[needs]++ }
    END { for (needs in tests) printf "Skipped for lack of %s: %d%s\n", needs, count[needs], tests[needs] }'
if [ -e "$report" ]; then
    total() { # ATTRIBUTE: its sum over all test programs
        sed -n "/@setup-script/d; s/^ *<testsuite .* $1=\"\([0-9]*\)\".*/\1/p" "$report" | awk '{ sum += $1 } END { print sum + 0 }'
    }
    skipped=$(sort -u "$REGROW_SKIPPED" | wc -l) failed=$(($(total failures) + $(total errors)))
    if [ "$size" = test ] && [ $# = 0 ]; then
        cargo nextest list --locked --cargo-quiet "${targets[@]}" --run-ignored only --message-format oneline |
            awk '{ tests = tests "\n    " $0 } END { printf "Left to make soak: %d%s\n", NR, tests }'
    fi
    echo "$(($(total tests) - failed - skipped)) passed, $failed failed, $skipped skipped"
fi
[ "$status" = 0 ] || echo "FAILED: see above." >&2
exit "$status"
