#!/bin/bash
# An app without a spec keeps its uploads through releases, a rollback, a drain and a restore. Its worker sees them too.
# shellcheck source=tests/backups/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/backups/lib.sh"

for host in 1 2 3; do own_disk $host; done
for host in 1 2 3; do own_node $host; done
mkdir -p shop/uploads
touch shop/uploads/.keep
cat >shop/Procfile <<'END'
web: busybox httpd -f -p $PORT
worker: sleep 600
release: echo released >>uploads/releases
END
has_uploads() { # NAME…
    local name
    for name in "$@"; do
        soon is "$name" get "https://shop.test/uploads/$name"
        soon has "$name" regrow shell --app shop worker -- cat "uploads/$name"
    done
}
data_node() { regrow data ls --json | jq -er '[.[] | select(.state == "used").node] | unique | select(length == 1)[0]'; }

echo one >shop/index.html
has 'one instance, which keeps uploads' deploy --domain shop.test
regrow proxy ca >roots.pem
for release in two three; do
    upload "before-$release" "before-$release"
    echo $release >shop/index.html
    deploy
done
regrow rollback --app shop
is two get https://shop.test
has_uploads before-two before-three
is 3 sh -c 'regrow shell --app shop web -- grep -c released uploads/releases 2>/dev/null'

echo "--- a second instance joins the first"
regrow group scale shop-web 2 --wait 1m
data_node
regrow group scale shop-web 1 --wait 1m

echo "--- a drain, and a release after it"
old_node=$(data_node)
regrow node drain "$old_node" --with-data --wait 2m
lacks "$old_node" data_node
has_uploads before-two before-three
deploy
is three get https://shop.test
has_uploads before-two before-three

echo "--- a restore"
backup now
inside 'rm uploads/before-two'
backup restore --yes
has_uploads before-two before-three

echo "--- a database that the app would not use"
regrow env set --app shop REDIS_URL=redis://old.test
has 'its own REDIS_URL.*--replace-variable' exits 3 regrow db add valkey --app shop
has 'its own REDIS_URL' exits 3 deploy --db valkey
