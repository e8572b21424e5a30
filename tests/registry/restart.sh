#!/bin/bash
# An agent is stopped normally, and is back when gossip has reported it. Its sessions and their locks stay.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"

put() { on 2 curl -fsS -X PUT "localhost:8500/v1/$1" -d "$2"; }
state() { regrow status --json | jq -r '.members[] | select(.name == "n2") | .state'; }

member 1
member 2
soon is alive state
session=$(put session/create '{"LockDelay": "0s"}' | jq -r .ID)
is true put "kv/lock?acquire=$session" n2
stop TERM n2
soon is failed state
member 2
soon is alive state
has "$session" curl -fsS 'localhost:8500/v1/kv/lock?consistent'
