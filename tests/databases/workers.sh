#!/bin/bash
# A PostgreSQL of five instances on three control nodes and two workers: a worker can be its primary, and two machines can be lost at
# once. A preview gets an empty instance of its own, which takes the app's data on request, and goes with its branch.
# shellcheck source=tests/databases/lib.sh disable=SC2119
. "$REPOSITORY/tests/databases/lib.sh"

in_preview() { regrow db --app try-it-shop "$@"; }
in_git() { git -c user.name=ops -c user.email=ops@example.com "$@" && git update-server-info; }

start_mirror
rent 2 3 4 5 6
create_cluster 2 3 4 5 6
idle_app '{db: {engine: postgres, size: 5}}'
sed -i 's/web: {/web: {placement: {nodes: [n2]}, /' regrow.yaml
git init -qb main
git add .
in_git commit -qm first
start 1 ../git python3 -m http.server 8001
soon curl -fs http://10.77.0.1:8001/.git/info/refs
cat >../regrow.yaml <<END
cluster: prod
runtimes: {mirror: '$MIRROR/conda'}
deploy:
  shop: {git: 'http://10.77.0.1:8001/.git', insecure: true, folder: /srv/shop, interval: 2s, previews: {branches: 'try/*'}}
END
(cd .. && regrow apply)
regrow deploy sync shop --wait 15m
patiently has 'ANY 2 \((.*,){3}.*\)' sql 'show synchronous_standby_names'
as_app "create table customers (name text); insert into customers values ('Ada')"

echo '--- a preview'
in_git branch try/it
within 5 in_preview shell -- -c 'select 1'
is 1 sh -c 'regrow db ls --app try-it-shop --json | jq ".[0].size"'
has 'does not exist' exits 1 in_preview shell -- -c 'table customers'
regrow db export | in_preview import - --yes
has Ada in_preview shell -- -c 'table customers'
in_git branch -D try/it
patiently lacks try-it regrow status --all

echo '--- the primary on a worker is lost together with a control node'
regrow db switchover --to "$(members '.[] | select(.node == "n5").id')"
is 5 primary_host
soon has 'ANY 2 \((.*,){3}.*\)' sql 'show synchronous_standby_names'
as_app "insert into customers values ('Bo')"
for host in 4 5; do unplug $host; done
for host in 4 5; do kill -KILL "$(<"../m$host.pid")"; done
patiently as_app 'update customers set name = name'
has 'Ada Bo' as_app "select string_agg(name, ' ' order by name) from customers"
