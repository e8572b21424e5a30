#!/bin/bash
# What a shell must do for processes and containers alike. The group has the secret `hunter2oftheshop` in URL and in KEY_FILE.

sleepers() { pgrep -fc "^sleep $1\$" || true; }

check_shell() { # WORD…: the command, up to `--`
    local mark=$((RANDOM + 100000))$$
    # shellcheck disable=SC2016
    is 'nobody db://hunter2oftheshop@db hunter2oftheshop 1 a b' \
        env OWN='a b' "$@" -e OWN -- sh -c 'echo "$(id -un) $URL $(cat "$KEY_FILE") $(cat version) $OWN"' </dev/null
    # shellcheck disable=SC2016
    is 'db://***@db' "$@" --mask -- sh -c 'echo "$URL"'
    "$@" -- sh -c 'echo out; echo error >&2; exit 3' >out 2>error || echo $? >>out
    is $'out\n3 error' echo "$(<out) $(<error)"
    has no-such-program exits '126|127' "$@" -- no-such-program
    for _ in {1..10}; do "$@" -- sh -c : </dev/zero; done
    head -c 3M /dev/urandom >random
    "$@" -- cat <random >copy
    cmp random copy
    python3 "$REPOSITORY/tests/apps/terminal.py" "$@"

    # A signal passes input that nobody reads. Until the command is attached, which its output shows, it would end `regrow` itself.
    start 1 shell sh -c 'exec "$@" </dev/zero' sh "$@" -- sh -c "trap 'exit 9' TERM; sleep $mark & echo $mark; wait"
    soon grep -x $mark shell.log
    soon is 1 sleepers $mark
    kill "$(<shell.pid)"
    exits 9 wait "$(<shell.pid)"
    soon is 0 sleepers $mark
    start 1 shell "$@" -- sh -c "sleep $mark & sleep $mark"
    soon is 2 sleepers $mark
    stop KILL shell
    soon is 0 sleepers $mark
}
