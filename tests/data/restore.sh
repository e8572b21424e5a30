#!/bin/bash
# The store is restored from a backup that is older than a group with data, and the spec is applied again.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"

place() { regrow status --json | jq -r '.groups[0].instances[] | select(.healthy) | .node'; }

member 1 && member 2
echo 'cluster: shop' >regrow.yaml
regrow apply
regrow store snapshot backup.db
echo 'groups: {db: {command: [sleep, "600"], data: [db]}}' >>regrow.yaml
regrow node drain n1
regrow apply
soon is n2 place
soon grep -q db-0 n2/data-slots.json

stop TERM n2 && stop TERM n1
rm -r n1/store
regrow store restore backup.db
member 1 && member 2
soon regrow kv get /regrow/observed/data/db-0
regrow apply
soon has n place
is n2 place
