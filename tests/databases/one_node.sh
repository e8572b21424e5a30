#!/bin/bash
# A Valkey on one machine keeps its keys through a release, a kill and its removal. Only the app's deployers get at them.
# shellcheck source=tests/databases/lib.sh disable=SC2119
. "$REPOSITORY/tests/databases/lib.sh"

greeting() { regrow db shell -- get greeting 2>/dev/null </dev/null; }
with_token() { # NAME WORD…
    regrow --agent https://10.77.0.2:8500 --tls-ca "$TOP/m2/var/lib/regrow/keys/ca.pem" --token-file "$TOP/$1.token" db --app shop "${@:2}" </dev/null
}

start_mirror
rent 2
create_cluster 2
idle_app
has 'it has one instance' regrow deploy --db valkey
# shellcheck disable=SC2016 # the instance expands it
has OK regrow shell web -- sh -c 'redis-cli -u "redis://default${REDIS_URL#redis://}" set greeting hello'

echo '--- a release does not restart it'
pid=$(members '.[0].pid' cache)
regrow env set COLOUR=green
is "$pid" members '.[0].pid' cache

echo '--- tokens'
regrow token create --app shop >../deployer.token
regrow token create board --app shop --role viewer >../viewer.token
regrow token create --app blog >../stranger.token
has hello with_token deployer shell -- get greeting
has 'cache: valkey 9' with_token viewer ls
for verb in shell export rotate 'rm cache --yes' 'add postgres'; do
    read -ra words <<<"$verb"
    for token in viewer stranger; do has 'may not' exits 3 with_token $token "${words[@]}"; done
done
has 'may not' exits 3 with_token stranger ls

echo '--- it is reported before it is full'
regrow db shell --admin -- config set maxmemory 1mb </dev/null
soon has 'it refuses writes at 1.0 MiB' regrow db ls

echo '--- a kill'
inside 2 'pkill -KILL valkey-server'
soon is hello greeting

echo '--- removing deletes no data'
regrow db rm cache --yes
has 'shop has no database' exits 4 regrow db shell
regrow db add valkey
is hello greeting

echo '--- after the removal of the app, a renamed database does not start empty'
echo 'databases: {store: valkey}' >>regrow.yaml
regrow deploy
regrow app rm --yes
sed -i s/store:/other:/ regrow.yaml
has 'start the database shop-other empty.*left the data of shop-store' exits 1 regrow deploy
sed -i /^databases:/d regrow.yaml
regrow deploy --db valkey
soon is hello greeting
