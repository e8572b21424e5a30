#!/bin/bash
# An app that fills the disk is stopped and named. Another app on the node can still save.
# shellcheck source=tests/apps/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/apps/lib.sh"

mkdir files1 leak
mount -t tmpfs -o size=400m,mode=755 none files1
own_node 1
echo '{app: shop, groups: {web: {command: [sleep, "999"], data: [orders]}}}' >shop/regrow.yaml
echo '{app: leak, groups: {worker: {command: [sh, leak.sh]}}}' >leak/regrow.yaml
echo 'until [ -e /tmp/go ]; do sleep 0.1; done; while :; do head -c 1M /dev/zero >>/tmp/export; sleep 0.02; done' >leak/leak.sh
deploy
regrow deploy -C leak
running=$(group_pids shop-web)

regrow shell --app leak worker -- touch /tmp/go
soon has 'leak was stopped because it fills the disk, with [0-9.]+ MiB' exits '0|1' regrow status
regrow shell --app shop web -- sh -c 'head -c 20M /dev/zero >orders/all'
is "$running" group_pids shop-web
