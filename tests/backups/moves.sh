#!/bin/bash
# Data moves under writes: by `group move`, to a worker and back by `node drain`, and by `node remove`. Nothing committed is lost.
# Then its node loses power, and `restore_lost_after` starts the app elsewhere.
# shellcheck source=tests/backups/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/backups/lib.sh"

for host in 1 2 3 4; do own_disk $host; done
for host in 1 2 3; do own_node $host; done
worker 4
write_app shop 'placement: {nodes: [n2]}'
# At its stop, which is between the two passes, it adds a file, deletes one, and changes one without changing its size or its time.
# SQLite's journal goes away too.
cat >shop/run.sh <<'END'
sqlite3 db.sqlite3 'pragma journal_mode = wal' 'create table if not exists orders (id integer primary key, code default (random()))'
while echo 'insert into orders default values;'; do sleep 0.02; done | sqlite3 -cmd '.timeout 9000' db.sqlite3 &
last_changes() {
    wait
    sqlite3 db.sqlite3 'insert into orders default values'
    cd uploads
    echo $REGROW_NODE >>stops
    rm -f temporary
    echo $REGROW_NODE >backdated
    touch -d 2020-01-01 backdated
    exit
}
trap last_changes TERM
perl server.pl &
wait
END
deploy
sed -i 's/placement: {nodes: \[n2\]}/restore_lost_after: 2s/' shop/regrow.yaml
deploy
inside 'touch uploads/temporary; echo n0 >uploads/backdated; touch -d 2020-01-01 uploads/backdated
    head -c 3000000 /dev/urandom >uploads/photo; ln -s photo uploads/link; chmod 640 uploads/photo'

has_all_of() { # HOST: the app has all rows and files that it has left there
    local old=files$1/shop/shared rows
    is_healthy
    exits 1 test -e "$old/db.sqlite3-wal"
    rows=$(sqlite3 "$old/db.sqlite3" 'select count(*) from orders')
    is "$(sqlite3 "$old/db.sqlite3" 'select count(*), total(code % 1000) from orders')" \
        sql "select count(*), total(code % 1000) from orders where id <= $rows"
    local describe='cd uploads; stat -c "%n %a %u" *; cat * | cksum'
    is "$(cd "$old" && sh -c "$describe")" inside "$describe"
    is "n$1" inside 'cat uploads/backdated'
    has "n$1 +shop-web-0 +orphaned" regrow data ls
}

echo '--- group move'
has 'add --yes, or --with-data' exits 3 regrow group move shop-web-0 --to n3
has 'shop-web-0 moves from n2 to n3' regrow group move shop-web-0 --to n3 --with-data
soon is n3 places shop-web
has_all_of 2
has 'on n3 already' regrow group move shop-web-0 --to n3 --with-data

echo '--- to a worker, and away from it by a drain'
regrow group move shop-web-0 --to n4 --with-data
soon is n4 places shop-web
has_all_of 3
backup now
holder=$(newest repository.place.node)
soon has verified backup ls
soon is 0 count "${holder#n}" restic
echo '--- a killed restic on a control node has left a lock, which the worker may not remove'
on_holder=$holder/data-backups/repositories/shop-web-0
RESTIC_PASSWORD=$(regrow backup key) restic -r "$on_holder" --no-cache check --read-data &
until [ -n "$(find "$on_holder/locks" -type f ! -name '*tmp*')" ]; do kill -0 $!; done
kill -KILL $!
exits 137 wait $!
backup now
has 'moves from n4 to n[123], with its data' regrow node drain n4 --with-data --dry-run
is n4 places shop-web
regrow node drain n4 --with-data --wait 1m
soon has 'n[123]' places shop-web
has_all_of 4

echo '--- onto an old copy, which is set aside, and away by a removal'
regrow group move shop-web-0 --to n2 --with-data
soon is n2 places shop-web
has 'uploads.replaced-' ls files2/shop/shared
# The passes of the moves are no backups. The removal can start one, if n2 has the repository.
is 2 jq '.backups | length' <(backup ls --json)
has 'add --with-data' exits 3 regrow node remove n2
regrow node remove n2 --with-data --keep-keys
soon has 'n[13]' places shop-web
has_all_of 2

echo '--- the data of a stopped group has its identity before any start'
regrow group scale shop-web 0 --wait 1m
regrow group move shop-web-0 --to n1 --with-data
regrow group move shop-web-0 --to n3 --with-data
has generation python3 -c 'import os; print(os.getxattr("files3/shop/shared/uploads", "user.regrow.data"))'
regrow group scale shop-web 1

echo '--- without a command, after the loss of its node'
soon is n3 places shop-web
upload logo.png first
backup now
power_off 3
soon is n1 places shop-web
is first inside 'cat uploads/logo.png'
