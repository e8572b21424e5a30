#!/bin/bash
# A removed app leaves its data and its secrets, and nothing else: on a control node, on one that was down, and on a worker.
# shellcheck source=tests/workers/lib.sh
. "$REPOSITORY/tests/workers/lib.sh"

own_node 1
own_node 2
worker 3
cat >shop/regrow.yaml <<'END'
app: shop
sandbox: false
groups:
  web: {command: [busybox, httpd, -f, -p, '${PORT}'], drain: 0s, check: {tcp: true}, placement: {nodes: [n3]}}
  db:
    command: [sh, -c, 'echo row >>data/rows; exec busybox httpd -f -p $PORT']
    data: [data]
    drain: 0s
    check: {tcp: true}
    placement: {nodes: [n1]}
END
echo PASSWORD=opens-the-data >app.env
echo code-of-the-app >shop/code
mkdir shop/media
echo logo >shop/media/logo
deploy --env-file app.env
echo code-of-the-copy >shop/code
deploy --as staging
copies_of() { exits '0|1' grep -rl "$1" files? n?/uploads | cut -d/ -f1 | xargs; }
is 'files1 files2 files3 n1 n2 n3' copies_of code-of-the-app
echo photo >"$(echo files3/shop/releases/*/)upload"
mv files3/shop/releases/*/media other-disk
ln -s "$PWD/other-disk" "$(echo files3/shop/releases/*/)media"
start 1 job env -C files1/shop/releases/*/ sleep 600

stop TERM n2
regrow app rm shop --yes
soon is 1 count 3 busybox
soon is 1 count 1 busybox
# Files that were just used stay for half a minute.
find files?/*/releases/*.json n?/uploads -type f -exec touch -c -d '-1 minute' {} +
own_node 2
soon is files1 copies_of code-of-the-app

echo "--- a release stays while a process runs in it"
stop TERM job
soon is '' copies_of code-of-the-app
soon is staging-shop ls files2
soon is staging-shop ls n3/uploads
is 'files1 files2 files3 n1 n2 n3' copies_of code-of-the-copy
is row cat files1/shop/shared/data/rows
is photo cat files3/shop/saved/*/upload
is logo cat other-disk/logo
has shop-password regrow kv ls /regrow/secrets/

echo "--- the store forgets its services"
stop TERM n2
stop TERM n1
own_node 1
soon lacks /service/shop-web regrow kv ls /regrow/observed/
has /service/staging-shop-web regrow kv ls /regrow/observed/

echo "--- a node that starts with an empty store, weeks later, keeps its uploads"
stop TERM n1
mv n1/store lost-store
find files1/*/releases/*.json n1/uploads -type f -exec touch -c -d '-30 days' {} +
for pid in $(pids 1 busybox); do kill "$pid"; done
own_node 1
soon lacks files1 copies_of code-of-the-copy
has n1 copies_of code-of-the-copy
