#!/bin/bash
# An app tries the limits of its sandbox as an instance, a release command, a check, a job, a shell and a copy, on a control node
# and on a worker. With `sandbox: false` it gets through all of them, so each try can fail.
# shellcheck source=tests/workers/lib.sh disable=SC2016
. "$REPOSITORY/tests/workers/lib.sh"

mount -t tmpfs -o mode=755 tmpfs /opt
install -m 4755 /usr/bin/id /opt/setuid-id
mkdir /opt/open
mount -t tmpfs -o mode=777 tmpfs /opt/open
touch /dev/shm/of-the-node
own_node 1
worker 2

mkdir blog shop/cache
echo '{app: blog, groups: {posts: {command: [sh, -c, "touch data/posts; exec sleep 999"], data: [data],
    placement: {nodes: [n1]}}}}' >blog/regrow.yaml
regrow deploy -C blog
cp "$REPOSITORY/tests/isolation/limits.sh" shop
cp n1.pid shop/agent-pid
pwd | tee shop/cache/shipped >shop/test-folder
cat >shop/regrow.yaml <<'END'
app: shop
sandbox: false
release: [bash, limits.sh, release]
groups:
  web:
    command: [sh, -c, 'bash limits.sh "instance on $REGROW_NODE"; exec sleep 999']
    check: {script: [sh, -c, 'test -s "$HOME/checked-$INSTANCE" || bash limits.sh check >"$HOME/checked-$INSTANCE"'], interval: 5s, timeout: 5s}
    placement: {per_node: 1}
jobs:
  alone: {exec: {command: [sh, -c, 'bash limits.sh job | tee "$REGROW_ARTEFACTS/result"']}}
  beside: {in: web, exec: {command: [bash, limits.sh, job]}}
END

all_find() { # LIST: every kind of process reports it
    local expected="\\[$1\\]" slot
    soon has "release: $expected" regrow logs shop-release
    for slot in 0 1; do
        soon has "instance on n$((slot + 1)): $expected" regrow logs shop-web
        has "shell: $expected" regrow shell --in "shop-web-$slot" -- bash limits.sh shell
        has "check: $expected" regrow shell --in "shop-web-$slot" -- sh -c 'cat "$HOME/checked-$INSTANCE"'
    done
    has "job: $expected" regrow job run shop-alone
    has "job: $expected" regrow job run shop-beside
}

echo "--- without a sandbox"
deploy
all_find 'root capabilities new-privileges setuid user-namespace system master-key agent-files agent-process other-app shared-memory'

echo "--- with one"
sed -i /sandbox/d shop/regrow.yaml
has 'sandbox: false → true' deploy
all_find ''
has /dev/console script -qec 'regrow shell shop-web -- tty' /dev/null
lacks 'not kept' regrow job run shop-alone

echo "--- an app has one user on all nodes, and no other app or copy has that user"
deploy --as staging
is 'copy: []' regrow shell staging-shop-web -- bash limits.sh copy
user=$(regrow shell --in shop-web-0 -- id -u)
is "$user" regrow shell --in shop-web-1 -- id -u
lacks "$user" regrow shell blog-posts -- id -u
lacks "$user" regrow shell staging-shop-web -- id -u
