#!/bin/bash
# A deploy does not succeed with something that would fail later, and says what it leaves out.
# shellcheck source=tests/apps/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/apps/lib.sh"

own_node 1
cp "$REPOSITORY/tests/apps/server.pl" shop
spec() { # KEYS GROUP'S_KEYS
    echo "{app: shop, ${1-} groups: {web: {command: [perl, server.pl], domain: shop.test, size: 1, drain: 0s, ${2-}}}}" >shop/regrow.yaml
}
commit() { # VERSION DATE
    echo "$1" >shop/version
    git -C shop add --all
    GIT_COMMITTER_DATE=$2 git -C shop -c user.name=test -c user.email=test@shop.test commit -qm "$1"
}
git init -q shop

echo "--- a committed file that git ignores is named"
spec
echo built >shop/bundle.js
commit one 2020-01-01T00:00:00
echo bundle.js >shop/.gitignore
has 'Committed, but ignored and so not shipped: bundle.js' deploy
regrow proxy ca >roots.pem

echo "--- variables with which no program could start"
for number in {1..20}; do printf 'LARGE_%s=%060000d\n' "$number" 0; done >large.env
has 'more than 1024 KiB together' exits 2 deploy --env-file large.env

echo "--- the error of a build shows a setting, and no password"
printf 'APP_ENV=production\nCACHE_HOST=redis://:hunter22@cache.test\n' >build.env
spec 'build: [sh, -c, "echo $APP_ENV $CACHE_HOST; exit 1"],'
exits 1 deploy --env-file build.env &>said
has 'production \*\*\*' cat said
lacks hunter22 cat said

echo "--- the slower deploy of an older commit does not replace a newer one"
spec "build: [sh, -c, 'touch $PWD/building; while grep -q two version && [ -e $PWD/hold ]; do sleep 0.1; done'],"
commit two 2020-01-02T00:00:00
mkdir older
cp -a shop older
commit three 2020-01-03T00:00:00
touch hold
REGROW_CACHE=$PWD/older/cache start 1 older regrow deploy -C older/shop --build local
soon test -e building
deploy --build local
rm hold
exits 3 wait "$(<older.pid)"
has 'has brought the newer commit' cat older.log
is 'three -' get https://shop.test

echo "--- a site that answers 400 does not replace one that works"
spec '' 'environment: {STATUS: "400"}, update: {health_within: 8s}'
has 'rolled back' exits 1 deploy
is 'three -' get https://shop.test

echo "--- a release that needs the exception which it drops"
start 1 neighbour busybox httpd -f -p 9200
check='check: {script: [busybox, nc, -w, "1", 127.0.0.1, "9200", -e, "true"], interval: 1s, timeout: 2s, fall: 2}'
spec 'firewall: {node_ports: [9200]},' "$check"
deploy
spec '' "$check"
has 'rolled back' exits 1 deploy

echo "--- an app is not healthy while its proxy has a problem"
regrow status --app shop --wait 1m
start 1 squatter busybox httpd -f -p 8443
echo '{cluster: prod, proxy: {https: 8443}}' >regrow.yaml
regrow apply
soon has degraded regrow status --app shop
