#!/bin/bash
# `node upgrade` pauses a cluster of the release OLD while its agents restart, and leaves the pause of an operator alone.
# shellcheck source=tests/cluster/machines.sh
. "$REPOSITORY/tests/cluster/machines.sh"

boot 2 3
strip -o old "$OLD"
./old node add root@10.77.0.{2,3}
echo '{cluster: shop, groups: {web: {command: [busybox, sleep, "600"], size: 4}}}' >regrow.yaml
./old apply --wait 1m
instances() { pids 2 busybox && pids 3 busybox; }
pause_reason() { regrow status --json | jq -r .paused; }
before=$(instances)

regrow node upgrade n3
has 'node upgrade. restarts an agent' regrow events
is null pause_reason

regrow pause freeze
regrow node upgrade
is freeze pause_reason
is "$before" instances
