#!/bin/bash
# The dump of a PostgreSQL on a worker goes off-site. A test restore and a restore load it on that worker.
# shellcheck source=tests/network/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/network/lib.sh"
# shellcheck source=tests/backups/images.sh
. "$REPOSITORY/tests/backups/images.sh"
export DOCKER_HOST
DOCKER_HOST=$(socket 1)

mkdir nas
mount -t tmpfs none nas
for host in 1 2; do
    engine $host
    mkdir -p n$host/data-backups
    mount -t tmpfs none n$host/data-backups
done
with_docker 1 own_node 1
with_docker 2 worker 2
postgres_image postgres:18
echo "{cluster: prod, backups: {to: $PWD/nas}}" >regrow.yaml
regrow apply
regrow image push postgres:18
regrow node drain n1
cat >shop/compose.yaml <<'END'
services:
  db:
    image: postgres:18
    environment: {POSTGRES_USER: shop, POSTGRES_PASSWORD: pg-password}
    volumes: [rows:/var/lib/postgresql]
    healthcheck: {test: [CMD, psql, -U, shop, -c, select], interval: 1s}
volumes: {rows: }
END
deploy
is 2 node_of shop-db-0
backup() { regrow backup --app shop "$@"; }
sql() { regrow shell --app shop --in db-0 -- psql -qAt -U shop -c "$1"; }
soon sql 'create table orders as select 7 as id'

has "on $PWD/nas" backup now
backup verify
sql 'drop table orders'
has 'A separate PostgreSQL loads its dump first, on n2' backup restore --yes
soon is 7 sql 'select id from orders'

echo '--- a damaged snapshot at the target does not keep another one from being restored'
first=$(backup ls --json | jq -er '.backups[0].id')
sql 'update orders set id = 8'
backup now
second=$(backup ls --json | jq -er '.backups[1].id')
cp -a "nas/shop-db-0/snapshots/$second" intact-snapshot
shred --force --exact --iterations 1 "nas/shop-db-0/snapshots/$second"
rm -r n1/data-backups/cache
backup restore --backup "$first" --yes
soon is 7 sql 'select id from orders'
cp -a intact-snapshot "nas/shop-db-0/snapshots/$second"

echo '--- a test restore reads the target, although the relay has the same content'
backup now
find nas/shop-db-0/data -type f -exec shred --force --exact --iterations 1 {} +
has "the backup is damaged.*on $PWD/nas" exits 1 backup verify
