#!/bin/bash
# An agent on a copy of a running node's data folder is refused, and starts nothing.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"
let_groups_write

member 1
member 2
cat >regrow.yaml <<'END'
cluster: shop
groups: {db: {command: [sh, -c, "echo >>starts; exec sleep 600"], data: [db], placement: {nodes: [n2]}}}
END
regrow apply
soon test -s starts
mkdir clone && cp n2/agent.id clone/
has 'another agent is alive as node .n2.' exits 3 \
    on 3 timeout 60 regrow agent --node n2 --data clone --insecure --store http://10.77.0.1:2379 --gossip off
is 1 grep -c '' starts
