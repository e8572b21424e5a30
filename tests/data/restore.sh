#!/bin/bash
# The store is restored from a backup that is older than a group with data, and the spec is applied again. With WORKER set,
# the node with the data is a worker.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"

place() { regrow status --json | jq -r '.groups[0].instances[] | select(.healthy) | .node'; }

both() {
    member 1 --http 10.77.0.1:8500
    if [ "${WORKER:-}" ]; then agent 2 --insecure --control http://10.77.0.1:8500; else member 2; fi
}

both
echo 'cluster: shop' >regrow.yaml
regrow apply
regrow store snapshot backup.db
echo 'groups: {db: {command: [sleep, "600"], data: [db]}}' >>regrow.yaml
regrow node drain n1
regrow apply
soon is n2 place
soon grep -q db-0 n2/data-slots.json

stop TERM n2
stop TERM n1
rm -r n1/store
regrow store restore backup.db
both
soon regrow kv get /regrow/observed/data/db-0
regrow apply
soon has n place
is n2 place
