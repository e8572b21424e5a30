#!/bin/bash
# After the three commands of the README, the primary's machine is destroyed under writes, and a dropped table is restored.
# shellcheck source=tests/databases/orders.sh disable=SC2119
. "$REPOSITORY/tests/databases/orders.sh"

echo '--- nothing was compiled, and each file was fetched once'
has 'db: postgres 18' regrow db ls
lacks '/gcc|/pypi/patroni' cat ../mirror.log
is '' sh -c "grep -oE '/(postgresql|patroni|pgbackrest)[-_][^ ]+' ../mirror.log | sort | uniq -d"

# The archive must outlive the machine, because its copy is not ready yet.
archive=$(members '.[0].node[1:]' db-archive)
soon has 'ANY 1 \(.*,.*\)' sql 'show synchronous_standby_names'
if [ "$(primary_host)" = "$archive" ]; then
    regrow db switchover
    soon is_whole
fi
soon database '.restorable[0].from < now * 1000'
destroy_under_orders "$(primary_host)"
has degraded exits '0|1' regrow status

echo '--- a dropped table comes back'
kill "$(<../orders.pid)"
loses_nothing_so_far
before=$(date -u +%FT%T.%3NZ)
sql 'drop table shop_order'
regrow db restore --at "$before" --yes
loses_nothing_so_far
soon order "$(head -n 1 ../machines)"
