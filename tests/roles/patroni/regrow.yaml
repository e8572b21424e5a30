app: shop
firewall: {node_ports: [2379, 5432, 8008]}
environment:
  DATABASE_URL: "postgres://postgres:${secret.db}@${service.db}/postgres"
release:
  in: writer
  command: [sh, -c, 'psql "$DATABASE_URL" -c "create table if not exists orders (id uuid default gen_random_uuid())"']
groups:
  db:
    command: [sh, server.sh]
    watch: []
    size: 3
    port: 5432
    placement: {spread: node, nodes: [n2, n3, n4, n5]}
    data: [tables]
    backup: false
    environment:
      PATRONI_ETCD3_PASSWORD: {secret: store-token}
      PATRONI_SUPERUSER_PASSWORD: {secret: db}
      PATRONI_REPLICATION_PASSWORD: {secret: db}
    check: {http: /readiness, port: 8008}
    primary: {http: /primary, port: 8008}
    update: {health_within: 2m}
    rebuild_lost_after: 2m
    hooks:
      switchover: {job: switchover, parameters: {address: "${ADDRESS}", old: "${INSTANCE}"}, within: 1m}
  writer:
    command: [sh, writer.sh]
    placement: {nodes: [n1]}
jobs:
  switchover:
    parameters: {address: {}, old: {}}
    exec:
      # A replica that has just restarted becomes a synchronous one only after a few seconds.
      command:
        [curl, -sS, --fail-with-body, --retry, "20", --retry-delay, "1", --retry-all-errors,
         --json, '{"leader": "${old}"}', "http://${address}:8008/switchover"]
