#!/bin/bash
# An idle node does not read the list of a large release's files, and still finds an edit at once. When the deploy is
# removed, its checkout, its mirror and its files in the store go.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"

git init -q -b main work
mkdir -p work/modules/{1..30}
touch work/modules/{1..30}/{1..100}.js
cat >work/regrow.yaml <<'END'
cluster: prod
app: shop
sandbox: false
groups:
  web: {command: [busybox, httpd, -f, -p, '${PORT}'], drain: 0s, check: {tcp: true}}
END
git -C work add .
git -C work -c user.name=ops -c user.email=ops@example.com commit -qm first
agent 1
echo "{cluster: prod, deploy: {shop: {git: '$PWD/work', interval: 1s, healthy_for: 0s, drift: report}}}" >regrow.yaml
regrow apply --wait 1m
list=$(echo deploy/shop/releases/*.json)

# Each look at the release sets the time of its list.
wait_for_look() {
    touch now
    soon test "$list" -nt now
}
wait_for_look
# A node that read the list now would check the release out again.
cp "$list" whole.json
echo damaged >"$list"
wait_for_look
wait_for_look
is damaged cat "$list"
cp whole.json "$list"

echo edited >"${list%.json}/modules/17/42.js"
soon has 'edited on n1: ./modules/17/42.js' regrow deploy ls shop --json

echo 'cluster: prod' >regrow.yaml
regrow apply --wait 1m
soon is '' ls n1/git
touch -c -d '-1 minute' "$list"
soon is saved ls deploy/shop
is edited cat deploy/shop/saved/*/modules/17/42.js
soon is '' regrow kv ls /regrow/files/
