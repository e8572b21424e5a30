#!/bin/bash
# The preview of a sandboxed app is in a sandbox too. Its branch cannot change that, but the cluster's spec can allow it.
# shellcheck source=tests/workers/lib.sh disable=SC2016
. "$REPOSITORY/tests/workers/lib.sh"

mount -t tmpfs -o mode=755 tmpfs /opt
install -m 4755 /usr/bin/id /opt/setuid-id
own_node 1
worker 2
git init -qb main shop
cp "$REPOSITORY/tests/isolation/limits.sh" shop
cp n1.pid shop/agent-pid
mkdir shop/cache
pwd | tee shop/cache/shipped >shop/test-folder
push() { # BRANCH KEYS
    git -C shop checkout -qB "$1"
    echo "{app: shop, $2, groups: {shop-web: {command: [sleep, '999'], drain: 0s, placement: {per_node: 1}}}}" >shop/regrow.yaml
    git -C shop add .
    git -C shop -c user.name=ops -c user.email=ops@example.com commit -qm "$2"
}
follow() { # KEYS of `previews`
    echo "{cluster: prod, deploy: {shop: {git: $PWD/shop, folder: $PWD/n1-apps/shop, interval: 1s, healthy_for: 1s,
        previews: {branches: 'try/*', $1}}}}" >regrow.yaml
    regrow apply
}

push main 'environment: {}'
follow ''
regrow deploy sync shop --wait 1m
push try/plain 'environment: {A: b}'
push try/key 'sandbox: false'
for slot in 0 1; do soon is 'preview: []' regrow shell --in try-plain-shop-web-$slot -- bash limits.sh preview; done
soon has 'refused.*needs the privilege `root`.*allow: \[root\]' regrow deploy ls try-key-shop

follow 'allow: [root]'
regrow deploy retry try-key-shop --wait 1m
has 'preview: \[root .*master-key' regrow shell try-key-shop-web -- bash limits.sh preview
