#!/bin/bash
# Whatever fails during a deploy, the app ends on one whole release, and no release command runs twice.
# shellcheck source=tests/apps/lib.sh disable=SC2119
. "$REPOSITORY/tests/apps/lib.sh"

mkdir -p n3/uploads
chmod 700 n3
mount -t tmpfs -o size=140M none n3/uploads
for host in 1 2 3; do own_node $host; done
cat >shop/regrow.yaml <<END
app: shop
sandbox: false
environment: {TOP: "$PWD", KEY: {secret: key}}
release: [sh, release.sh]
groups:
  web: &server
    command: [busybox, httpd, -f, -p, "\${ADDRESS}:\${PORT}"]
    check: {http: /version, interval: 200ms, timeout: 5s}
    drain: 0s
    placement: {per_node: 1}
  api: *server
END
cat >shop/release.sh <<'END'
cat version >>"$TOP/runs"
echo "${REGROW_NODE#n}" >"$TOP/runner"
while [ -e "$TOP/held" ]; do sleep 0.1; done
if [ -e "$TOP/broken" ]; then echo 'relation "orders" exists' >&2; exit 3; fi
END
version() { echo "$1" >shop/version; }
hold() { # VERSION: starts a deploy, and waits until its release command runs
    version "$1"
    rm -f runner
    touch held
    start 1 deploy regrow deploy -C shop
    soon test -s runner
}

echo first-key | regrow secret set key
version 1
deploy
is '6 1' versions
before=$(group_pids shop-web)
has 'is unchanged' deploy

version 2
touch broken
has 'was refused: .*code 3.*relation "orders" exists' exits 1 deploy
rm broken
head -c 20M /dev/urandom >shop/large
has 'node/n3: .*free some space' exits 1 deploy
has 'node/n3 cannot take the files.*free some space' exits 3 deploy --data n3
rm shop/large
is "$before" group_pids shop-web

# The command and all agents are killed, and the release command ends while they are away.
hold 3
for process in deploy n1 n2 n3; do stop KILL $process; done
rm held
for host in 1 2 3; do own_node $host; done
soon is deployed verdicts 1
soon is '6 3' versions

# Two deploys at once take turns, and a new secret does not restart the command.
hold 4
echo second-key | regrow secret set key
version 5
start 2 second regrow deploy -C shop --data n2
soon is 'deploying queued' verdicts 2
rm held
wait "$(<deploy.pid)"
wait "$(<second.pid)"
is '6 5' versions

# The node of a release command fails, and the command is not started elsewhere.
sed -i 's/per_node: 1/nodes: [n3]/' shop/regrow.yaml
hold 6
power_off 3
exits 1 wait "$(<deploy.pid)"
has 'node n3 failed while' cat deploy.log
is '1 2 3 4 5 6' xargs -a runs

# A new node gets the files without the folder, although one node's copies are damaged.
rm -r shop
for blob in n1/uploads/shop/blobs/*; do echo rot >>"$blob"; done
own_node 4
soon is '6 5' versions
chmod go+w files4/shop
has 'regrow node drain n4' exits 1 regrow rollback --app shop
chmod go-w files4/shop
regrow rollback --app shop
is '6 4' versions
