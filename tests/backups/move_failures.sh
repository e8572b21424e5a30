#!/bin/bash
# A move whose new node has no room, or whose data is written by another program, changes nothing. After a kill of either agent,
# in either pass, the app runs with all its data.
# shellcheck source=tests/backups/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/backups/lib.sh"

for host in 1 2; do
    own_disk $host
    own_node $host
done
# The app ignores this signal, so that it takes a while to stop.
write_app shop 'stop: {signal: WINCH, grace: 4s}, placement: {nodes: [n1, n9]}'
deploy
has 'n2 is outside the `placement` of shop-web' exits 3 regrow node drain n1 --with-data
write_app shop 'stop: {signal: WINCH, grace: 4s}'
deploy
upload logo.png first
move() { regrow group move shop-web-0 --to n2 --with-data; }
phase() { backup ls --json | jq -er .restores.shop.phase; }
runs_on() { # NODE
    soon is "$1" places shop-web
    is first inside 'cat uploads/logo.png'
    is 1 sql "select max(id) >= $committed and max(id) = count(*) from orders"
    committed=$(sql 'select max(id) from orders')
}
committed=0

echo '--- no room'
inside 'head -c 380M /dev/urandom >uploads/large'
before=$(group_pids shop-web)
has 'no room.*it stays on n1, unchanged' exits 1 move
is "$before" group_pids shop-web
inside 'rm uploads/large'
soon is '' find n2/data-backups/repositories -size +1M

echo '--- the old node has only an empty mount point'
mv files1/shop/shared/uploads away
mkdir files1/shop/shared/uploads
has 'uploads was replaced by an empty one.*it stays on n1' exits 1 move
mv -T away files1/shop/shared/uploads

echo '--- another program writes'
start 1 writer sh -c 'while date >files1/shop/shared/uploads/clock; do sleep 0.05; done'
has 'files have changed although their instances were stopped' exits 1 move
stop KILL writer
runs_on n1
soon is '' find files2 -name '.regrow-restore-*'

echo '--- the new node fails while the instance stops'
start 1 move regrow group move shop-web-0 --to n2 --with-data
soon is stopping phase
stop KILL n2
exits 1 wait "$(<move.pid)"
has 'cannot move the data of shop.*n2' cat move.log
runs_on n1
own_node 2
soon regrow node drain n1 --with-data --dry-run

echo '--- the leader is killed in the first pass, and while the instance stops'
start 1 move regrow group move shop-web-0 --to n2 --with-data
soon is fetching phase
stop KILL n1
own_node 1
soon is stopping phase
stop KILL n1
own_node 1
wait "$(<move.pid)"
committed=$(sqlite3 files1/shop/shared/db.sqlite3 'select max(id) from orders')
runs_on n2
