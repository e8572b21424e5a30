#!/bin/bash
# With `scope: cluster`, a budget of 1 stops one instance of three groups.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"

spec() { # BUDGET SIZE
    local group="{command: [sleep, '600'], size: $2}"
    echo "{cluster: prod, governor: {budget: {$1}}, groups: {a: $group, b: $group, c: $group}}" >regrow.yaml
}
running() { regrow status --json | jq '[.groups[].instances[] | select(.pid)] | length'; }

agent 1
spec '' 1
regrow apply
soon is 3 running
spec 'changes: 1, per: 1h, scope: cluster' 0
regrow apply
soon has "the cluster's budget of 1 changes in 1h is used up" regrow status
soon is 2 running
spec 'changes: 1, per: 1h, scope: group' 0
regrow apply
soon is 0 running
