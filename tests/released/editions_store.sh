#!/bin/bash
# Opens the store of release 0.3.0 in ARCHIVE, which has apps of both editions. Its first agent is killed as the migration begins.
# shellcheck source=tests/released/apps_machine.sh
. "$REPOSITORY/tests/released/apps_machine.sh"

unpack_archive
start 1 n1 regrow agent --node n1 --data n1 --master-key master.key
timeout 60 sh -c "until grep -qs 'before its migration' $top/n1.log; do :; done"
stop KILL n1
agent 1 --master-key master.key
soon is 16 regrow kv get /regrow/format
is 600 stat -c %a n1/store-before-format-16.db
lacks edition regrow kv get /regrow/observed/release/ --prefix
lacks unknown_records regrow status --json
soon is two page site
soon has '^swordfish swordfish' page wiki
soon has '^post post' page blog
soon has '^start start' page docs
regrow status --wait 1m
check_new_releases

echo '--- a store that a later release has migrated'
ETCDCTL_API=3 etcdctl --endpoints 127.0.0.1:2379 put /regrow/format 17
stop TERM n1
has 'a later release of Regrow has migrated the store' exits 3 regrow agent --node n1 --data n1 --master-key master.key
