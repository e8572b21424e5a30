#!/bin/bash
# Patroni elects its leader by Consul's API, and registers PostgreSQL. After the loss of the primary, DNS names the other server,
# which has the committed row.
# shellcheck source=tests/registry/lib.sh
. "$(dirname "$0")/lib.sh"

sql() { psql -XAtq -U postgres -h "$(lookup "$1.shop.service.consul")" -c "$2"; }
member 1
for host in 2 3; do
    member $host --local-users services
    install -d -o postgres pg$host
    cat >pg$host.yaml <<END
scope: shop
name: pg$host
consul: {host: "127.0.0.1:8500", register_service: true, service_check_interval: 1s}
restapi: {listen: "10.77.0.$host:8008", connect_address: "10.77.0.$host:8008"}
bootstrap:
  dcs: {ttl: 20, loop_wait: 2, retry_timeout: 5, synchronous_mode: true}
  pg_hba: [host all all 10.77.0.0/24 trust, host replication all 10.77.0.0/24 trust]
postgresql:
  listen: 10.77.0.$host:5432
  connect_address: 10.77.0.$host:5432
  bin_dir: $(dirname /usr/lib/postgresql/*/bin/postgres | tail -n 1)
  data_dir: $PWD/pg$host/data
  pgpass: $PWD/pg$host/pgpass
  parameters: {unix_socket_directories: ""}
  authentication: {superuser: {username: postgres}, replication: {username: replicator}}
END
    start $host pg$host setpriv --reuid postgres --regid postgres --clear-groups env "HOME=$PWD/pg$host" patroni pg$host.yaml
    soon is 10.77.0.2 lookup master.shop.service.consul
done
soon is 10.77.0.3 lookup replica.shop.service.consul
soon has '"sync_standby": ?"pg3"' get kv/service/shop/sync?raw
sql master 'CREATE TABLE orders AS SELECT 1 AS id'

on 2 ip link set eth0 down
soon is 10.77.0.3 lookup master.shop.service.consul
soon is 1 sql master 'SELECT id FROM orders'
soon sql master 'INSERT INTO orders VALUES (2)'
soon is t on 2 psql -XAtq -U postgres -h 10.77.0.2 -c 'SELECT pg_is_in_recovery()'
