#!/bin/bash
# The deployer of one app needs for each key of the spec what spec_keys.txt says. A key that is not there fails this test.
# shellcheck source=tests/apps/lib.sh
. "$REPOSITORY/tests/apps/lib.sh"

own_node 1
for app in blog shop-api; do
    mkdir $app
    echo "{app: $app, groups: {web: {command: [sleep, '999'], size: 0, check: /, sandbox: false},
        feed: {command: [sleep, '999'], size: 0, check: /, shared_with: [shop]}},
        routes: {old: {domain: $app.test, redirect: 'https://new.test'}}}" >$app/regrow.yaml
    regrow deploy -C $app
done
regrow secret set shared <<<of-the-whole-cluster
touch shop/file

regrow token create --app shop >plain.token
regrow token create --app shop --secret shared >secret.token
for privilege in root host-files devices proxy-lines templates ports node-ports metadata requests calls domains other-apps; do
    regrow token create --app shop --allow $privilege >$privilege.token
done
DOCKER_HOST=unix://$PWD/none.sock python3 "$REPOSITORY/tests/isolation/spec_keys.py" --agent https://10.77.0.1:8500 --tls-ca n1/keys/ca.pem
