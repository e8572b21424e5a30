#!/bin/bash
# PostgreSQL and MariaDB of a Compose file are dumped while they commit, without any setting. A test restore and a restore load the dumps.
# shellcheck source=tests/delivery/lib.sh disable=SC2016
. "$REPOSITORY/tests/delivery/lib.sh"
# shellcheck source=tests/backups/images.sh
. "$REPOSITORY/tests/backups/images.sh"

mkdir -p /var/lib/docker shop n1/data-backups
for folder in /dev/shm /var/lib/docker n1/data-backups; do mount -t tmpfs none $folder; done
start 1 docker dockerd
soon docker version
postgres_image postgres:18
mariadb_image mariadb:10
export REGROW_DATA=$PWD/n1
agent 1 --master-key master.key
echo 'create table accounts as select generate_series(1, 2) as id, 0 as balance' >shop/schema.sql
cat >shop/compose.yaml <<'END'
services:
  pg:
    image: postgres:18
    environment: {POSTGRES_USER: shop, POSTGRES_PASSWORD: pg-password}
    volumes: [pg:/var/lib/postgresql, ./schema.sql:/docker-entrypoint-initdb.d/schema.sql]
  root:
    image: mariadb:10
    environment: {MYSQL_ROOT_PASSWORD: root-password, MYSQL_DATABASE: shop, MYSQL_USER: shop, MYSQL_PASSWORD: my-password}
    volumes: [root:/var/lib/mysql]
  user:
    image: mariadb:10
    environment: {MYSQL_HOST: user, MYSQL_DATABASE: shop, MYSQL_USER: shop, MYSQL_PASSWORD: my-password}
    volumes: [user:/var/lib/mysql]
volumes: {pg: , root: , user: }
END
regrow deploy -C shop
backup() { regrow backup --app shop "$@"; }
inside() { regrow shell --app shop --in "$1-0" -- sh -c "$2"; }
pg() { inside pg "PGPASSWORD=pg-password psql -qAt -h 127.0.0.1 -U shop -c \"$1\""; }
my() { inside "$1" "MYSQL_PWD=my-password mariadb -N -h 127.0.0.1 -u shop shop -e \"$2\""; }
keep_writing() { docker exec -d "$(docker ps -qf "name=shop-$1-0")" sh -c "while echo '$3'; do usleep 5000; done | $2"; }

transfer='begin; update accounts set balance = balance - 1 where id = 1; update accounts set balance = balance + 1 where id = 2; commit;'
soon pg "create role reader; grant select on accounts to reader"
pg "alter system set work_mem = '7MB'"
inside pg 'echo beside >/var/lib/postgresql/note'
keep_writing pg 'psql -U shop' "$transfer"
for group in root user; do
    soon my $group 'create table accounts (id int primary key, balance int); insert into accounts values (1, 0), (2, 0)'
    keep_writing $group 'mariadb -u shop -pmy-password shop' "$transfer"
done
inside root "mariadb -proot-password -e 'create database second; create user reader'"
committed=$(pg 'select max(balance) from accounts')

echo '--- the backups have dumps, which a test restore loads'
lacks 'changed|ran while' backup now
backup verify
is 3 grep -c 'verified, manual, dump$' <(backup ls)
backup restore --group pg --to copy
grep -x 'CREATE ROLE reader;' copy/shop-pg-0/dumps/volumes/*/18/docker/dump.sql
is '' ls copy/shop-pg-0/volumes/*/18/docker

echo '--- a restore returns to one moment, with roles, settings and the other files'
pg 'drop table accounts'
for group in root user; do my $group 'drop table accounts'; done
has 'A separate PostgreSQL loads its dump' backup restore --yes
soon is '0|t' pg "select sum(balance), max(balance) >= $committed from accounts"
is 't|7MB' pg "select has_table_privilege('reader', 'accounts', 'select'), current_setting('work_mem')"
is beside inside pg 'cat /var/lib/postgresql/note'
for group in root user; do soon is 1 my $group 'select sum(balance) = 0 and max(balance) > 0 from accounts'; done
is reader inside root "mariadb -N -proot-password second -e \"select user from mysql.user where user = 'reader'\""
is '' docker ps -aqf name=regrow-shell

echo '--- a dump that does not load fails its test, and its restore changes nothing'
pg "create table checked (id int); create function fails(int) returns bool language sql as 'select true';
    alter table checked add check (fails(id)); insert into checked values (1);
    create or replace function fails(int) returns bool language sql as 'select false'"
backup now --group pg
has 'PostgreSQL cannot load its dump.*violates check constraint' exits 1 backup verify --group pg
has 'cannot load its dump' exits 1 backup restore --group pg --yes
is 1 pg 'select id from checked'

echo '--- without a dump, there is no backup'
inside user 'mkdir /var/lib/mysql/hidden'
keep_writing user 'mariadb -u shop -pmy-password shop' "$transfer"
has 'dump of MySQL has failed.*shop may not read all databases' exits 1 backup now --group user
is 1 jq '.backups | length' <(backup ls --group user --json)
has degraded exits '0|1' regrow status
lacks '(pg|my|root)-password' sh -c 'regrow backup ls --json; regrow events --json'
