#!/bin/bash
# A database on a worker is renamed, moved and removed. Each start adds the instance's name to its table.
# shellcheck source=tests/workers/lib.sh disable=SC2119
. "$REPOSITORY/tests/workers/lib.sh"
# shellcheck source=tests/data/lib.sh
. "$REPOSITORY/tests/data/lib.sh"

spec() { # GROUP FOLDER [KEYS]
    cat >regrow.yaml <<END
cluster: shop
governor: {budget: {changes: 100}}
groups:
  $1:
    command: [sh, -c, 'echo \${INSTANCE} >>n1-apps/$2/table; exec sleep 600']
    data: [n1-apps/$2]
    backoff: {first: 300ms, max: 300ms}
    ${3:-}
END
}
table() { xargs <"files$1/tables/table"; }
on_terminal() { # ANSWER COMMAND
    script -qec "$2" /dev/null <<<"$1"
}

own_node 1
worker 2
spec db tables 'placement: {nodes: [n2]}'
regrow apply
soon is db-0 table 2
id=$(regrow data ls --json | jq -er '.[0] | select(.bytes > 0).id')

spec postgres tables
regrow apply
soon is 'db-0 postgres-0' table 2
is 'n2 postgres-0 used tables' listed
has "$id" regrow data ls --json
soon exits 4 regrow kv get /regrow/observed/data/db-0

spec postgres other
has 'warning: the data of postgres-0 in .*/tables on n2 is orphaned' regrow plan regrow.yaml
has --orphan-data exits 3 regrow apply --dry-run
has --orphan-data exits 3 regrow apply
has 'leaves data behind' exits 3 on_terminal no 'regrow apply'
has 'group postgres .* is down' exits 3 on_terminal no 'regrow node drain n2'
soon runs_on postgres-0 n2

# After a move, the copy on the old node is outdated until the current files are copied over it.
regrow group move postgres-0 --to n1 --yes
soon is postgres-0 table 1
is $'n1 postgres-0 used tables\nn2 postgres-0 orphaned tables' listed
has 'outdated copy' regrow group move postgres-0 --to n2 --yes
is_refused 'outdated copy.*last used on n1'
cp -p files1/tables/table copied
mv copied files2/tables/table
soon is 'postgres-0 postgres-0' table 2

regrow apply --orphan-data
soon is postgres-0 cat files2/other/table
echo 'cluster: shop' >regrow.yaml
has 'warning: .*/other stays on n2' regrow apply --wait 1m
is $'n1 postgres-0 orphaned tables\nn2 postgres-0 orphaned other\nn2 postgres-0 orphaned tables' listed

# Another group takes over the newest copy of orphaned data.
spec store tables
regrow apply
soon is 'postgres-0 postgres-0 store-0' table 2
regrow data forget postgres-0
regrow data forget store-0
is 'n2 store-0 used tables' listed
test -s files2/other/table
