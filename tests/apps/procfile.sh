#!/bin/bash
# A Node app with only a Procfile and no sandbox, on a cluster that has no spec of its own.
# shellcheck source=tests/apps/lib.sh disable=SC2016
. "$REPOSITORY/tests/apps/lib.sh"

own_node 1
has 'there is no regrow.yaml, Procfile, Dockerfile or compose.yaml' exits 2 deploy --build local
mkdir shop/{greeting,.git,logs}
echo '{"name": "greeting", "version": "1.0.0"}' >shop/greeting/package.json
echo 'module.exports = "one"' >shop/greeting/index.js
echo '{"dependencies": {"greeting": "file:greeting"}}' >shop/package.json
echo 'require("http").createServer((_, it) => it.end(require("greeting"))).listen(process.argv[2])' >shop/server.js
printf 'web: node server.js $PORT\r\nrelease: echo "$NODE_ENV" >>%s\r\n' "$PWD/releases" >shop/Procfile
printf '\xef\xbb\xbflogs/\r\n*.bin\r\n' >shop/.gitignore
echo '!large.bin' >shop/.regrowignore
head -c 2M /dev/urandom >shop/large.bin
echo '# stays-at-home' | tee shop/{.env,.npmrc,.git/config,logs/today,other.bin}

has 'domain:\s+- shop.test' deploy --sandbox=false --domain shop.test --print
[ "$(deploy --sandbox=false --domain shop.test)" = https://shop.test ]
regrow proxy ca >roots.pem
is one get https://shop.test
exits 1 grep -r stays-at-home files1 n1/uploads
[ ! -e shop/node_modules ]

# The cluster's own spec leaves the app alone. The next release keeps its domain and its size, and gets only what has changed.
echo 'cluster: prod' >regrow.yaml
regrow apply
regrow group scale shop-web 1
sed -i s/one/two/ shop/greeting/index.js
has 'Sent [0-9.]+ (B|bytes|KiB) of 2' deploy --message second
is two get https://shop.test
has '^\[[0-9]+\]$' group_pids shop-web
is 2 stat -c %h "$(find files1 -name large.bin -print -quit)"
has 'deployed .* second' regrow deploy ls

has 'write them after it' exits 2 regrow deploy --dry-run retry
mkdir blog
echo 'worker: sleep 600' >blog/Procfile
has 'no deploy `blog`' exits 4 env -C blog regrow deploy retry
has 'would remove all groups' exits 1 regrow deploy -C blog --name shop
echo 'release: false' >>blog/Procfile
exits 1 regrow deploy -C blog
regrow apply --wait 1m
env -C shop regrow rollback
is one get https://shop.test
is 'production production' xargs -a releases

deploy --print >shop/regrow.yaml
has 'run `regrow deploy`' exits 3 regrow apply shop/regrow.yaml
echo 'environment: {URL: "pg://shop:${secret.db}@db"}' >>shop/regrow.yaml
has 'secret `db`' exits 3 deploy --no-install
echo 'p@ss/word-123' | regrow secret set db
as() { # FLAG…: plans a release with such a token
    regrow token create "ci-$RANDOM" "$@" >ci.token
    deploy --no-install --dry-run --agent https://10.77.0.1:8500 --token-file ci.token
}
exits 3 as --role reader
exits 3 as --role operator --kind deploy
has 'secret' exits 3 as --role operator
has 'would change' as --role operator --secret db --kind cluster

has 'add --yes' exits 2 regrow app rm shop </dev/null
regrow app rm shop --yes
soon is 0 count 1 node
