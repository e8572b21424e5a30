#!/bin/bash
# The PostgreSQL of a Compose file moves to another node with all commits. That node loses power, and one command loads the
# last dump on a third. Nothing is configured for backups.
# shellcheck source=tests/network/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/network/lib.sh"
# shellcheck source=tests/backups/images.sh
. "$REPOSITORY/tests/backups/images.sh"
export DOCKER_HOST
DOCKER_HOST=$(socket 1)

for host in 1 2 3; do
    engine $host
    mkdir -p n$host/data-backups
    mount -t tmpfs none n$host/data-backups
    with_docker $host own_node $host
done
postgres_image postgres:18
printf 'cluster: prod\nnetwork: {private: true}\n' >regrow.yaml
regrow apply --wait 1m
regrow image push postgres:18
cat >shop/compose.yaml <<'END'
services:
  db:
    image: postgres:18
    environment: {POSTGRES_USER: shop, POSTGRES_PASSWORD: pg-password}
    volumes: [rows:/var/lib/postgresql]
    healthcheck: {test: [CMD, psql, -U, shop, -c, select], interval: 1s}
  client:
    image: postgres:18
    environment: {PGHOST: db, PGUSER: shop, PGPASSWORD: pg-password}
    entrypoint: [sh, -c, 'while sleep 0.1; do psql -qAtc "insert into orders default values returning id, true" 2>/dev/null; done']
    init: true
volumes: {rows: }
END
deploy
sql() { regrow shell --app shop --in db-0 -- psql -qAt -U shop -c "$1"; }
acknowledged() { regrow logs shop-client --since 1h --limit 100000 | grep -oP '\d+(?=\|t$)' | sort -n | xargs | tr ' ' ,; }
has_rows() { is 0 sql "select count(*) from unnest(array[$1]) as wanted where wanted not in (select id from orders)"; } # IDS
soon sql 'create table orders (id serial primary key)'
soon is t sql 'select count(*) > 10 from orders'

echo '--- it moves while its client writes'
target=$((2 + ($(node_of shop-db-0) == 2)))
regrow group move shop-db-0 --to n$target --with-data --wait 2m
is $target node_of shop-db-0
soon has_rows "$(acknowledged)"

echo '--- its node is lost'
deploy
ids=$(acknowledged)
regrow backup --app shop now
power_off $target
soon has 'backup restore --app shop --lost' regrow explain group/shop-db
has 'A separate PostgreSQL loads its dump' regrow backup restore --app shop --lost --yes
soon has_rows "$ids"
last=$(sql 'select max(id) from orders')
soon is t sql "select max(id) > $last from orders"

echo '--- the next deploy follows the data'
new=$(node_of shop-db-0)
deploy
has "\"nodes\":\[\"n$new\"" regrow kv get /regrow/desired/group/shop-db
is "$new" node_of shop-db-0
has_rows "$ids"
