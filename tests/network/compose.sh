#!/bin/bash
# A Compose file with web, worker, PostgreSQL and Redis runs as it is on three nodes with a Docker each. Under load, an update, a
# drain and a restart of the database lose no request. The third node is a worker.
# shellcheck source=tests/network/lib.sh disable=SC2016
. "$REPOSITORY/tests/network/lib.sh"

for host in 1 2 3; do engine $host; done
export DOCKER_HOST
DOCKER_HOST=$(socket 1)
with_docker 1 "$REPOSITORY/scripts/base-image.sh" python:3-slim

echo '--- images of the real servers, from the programs of this machine'
docker build -q -t redis:7 - <<<$'FROM python:3-slim\nCMD ["redis-server", "--protected-mode", "no", "--save", ""]'
programs=$(dirname /usr/lib/postgresql/*/bin/postgres | tail -n 1)
mkdir -p postgres/{etc,var/lib/postgresql/data,var/run/postgresql}
{ ls "$programs"/{postgres,initdb,pg_isready} "$programs"/../lib/{plpgsql,dict_snowball}.so; ldd "$programs"/{postgres,initdb,pg_isready} | grep -oP '\s\K/\S+'; } |
    sort -u | xargs cp -L --parents -t postgres
cp -rL --parents -t postgres /usr/share/postgresql /usr/share/zoneinfo/UTC
echo 'postgres:x:70:70::/:/bin/sh' >postgres/etc/passwd
cat >postgres/Dockerfile <<END
FROM python:3-slim
COPY --chown=70:70 . /
USER postgres
ENV PATH=$programs:/bin PGDATA=/var/lib/postgresql/data
CMD [ -e \$PGDATA/PG_VERSION ] || { initdb -NA trust && echo 'host all all all trust' >>\$PGDATA/pg_hba.conf; }; exec postgres -h '*'
END
docker build -q -t postgres:15 postgres

own_node 1
with_docker 2 own_node 2
with_docker 3 worker 3
soon has n3 regrow node ls
printf 'cluster: prod\nnetwork: {private: true}\n' >regrow.yaml
regrow apply --wait 1m
regrow image push redis:7
regrow image push postgres:15

echo '--- its parts land on different nodes'
cp "$REPOSITORY/tests/network/compose.yaml" shop.py shop
printf 'FROM python:3-slim\nCOPY . /\nCMD ["python3", "shop.py"]\n' >shop/Dockerfile
deploy --file compose.yaml --domain shop.test
regrow proxy ca >roots.pem
is 200 code https://shop.test/
is 'n1 n2 n3' jq -r '[.groups[].instances[].node] | unique | join(" ")' <(regrow status --json)
is '' sh -c "docker ps --format '{{.Ports}}' | grep -v 10.213 | xargs"

echo '--- under load'
echo '10.77.0.1 shop.test' >>hosts
start_load 1 load https://shop.test/
echo two >shop/version
deploy --file compose.yaml
old=$(node_of shop-redis-0)
[ "$old" != 1 ]
regrow node drain "n$old" --wait 3m
soon lacks "n$old" places shop-redis
regrow node ready "n$old"
settled
regrow group restart shop-db --wait 2m
is 200 code https://shop.test/
end_load load
regrow logs shop-worker --since 1h --limit 10000 --grep '^(ok|failed)' >worker.calls
has ' ok' cat worker.calls
exits 1 grep ' failed' worker.calls

echo '--- it comes together on one node, stays there, and then needs no private network'
echo 'cluster: prod' >open.yaml
has 'spread=false' exits 3 regrow apply open.yaml
deploy --file compose.yaml --spread=false
settled
deploy --file compose.yaml
is 1 jq '[.groups[].instances[].node] | unique | length' <(regrow status --json)
soon is 200 code https://shop.test/
regrow apply open.yaml --dry-run

echo '--- it spreads again when asked'
has 'placement' deploy --file compose.yaml --spread --dry-run
