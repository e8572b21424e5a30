#!/bin/bash
# `node upgrade` names the changes that concern a cluster of the release OLD. The store is migrated after the last node.
# shellcheck source=tests/cluster/machines.sh
. "$REPOSITORY/tests/cluster/machines.sh"

boot 2 3
strip -o old "$OLD"
./old node add root@10.77.0.{2,3}
echo '{cluster: shop, groups: {web: {command: [busybox, sleep, "600"], size: 4}}}' >regrow.yaml
./old apply --wait 1m
instances() { pids 2 busybox && pids 3 busybox; }
mkdir site
echo 'worker: exec sleep 600' >site/Procfile
./old deploy -C site
has 'earlier release.*node upgrade' exits 3 regrow deploy -C site
before=$(instances)

has 'deploy/site: edition 1.*group/web: the next .apply. restarts it' regrow node upgrade --dry-run
regrow node upgrade n3
exits 4 inside 3 'regrow kv get /regrow/format'
regrow node upgrade
soon is 16 inside 3 'regrow kv get /regrow/format'
is "$before" instances
regrow deploy -C site
is "$before" instances
has 'is unchanged' regrow deploy -C site
has 'another release than the cluster' exits 2 ./old deploy -C site
