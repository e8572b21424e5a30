#!/bin/bash
# `node upgrade` waits for a running job, keeps the instances, and stops at a version that does not start.
# shellcheck source=tests/cluster/machines.sh
. "$REPOSITORY/tests/cluster/machines.sh"

boot 2 3
# The job outlasts this time.
for host in 2 3; do inside $host 'mkdir /etc/regrow && echo "drain: 1s" >/etc/regrow/agent.yaml'; done
regrow node add root@10.77.0.{2,3}
cat >regrow.yaml <<'END'
cluster: shop
groups:
  web: {command: [busybox, sleep, "600"], size: 2}
jobs:
  long: {exec: {command: [sh, -c, 'echo started >>job; until [ -e finish ]; do sleep 0.2; done; echo ended >>job']}}
END
regrow apply --wait 1m
instances() { pids 2 busybox && pids 3 busybox; }
before=$(instances)
is 2 wc -l <<<"$before"
has '(has this version.*){2}' regrow node upgrade

# It has a version, and no agent.
cc -x c -o broken - <<<'int puts(const char *); int main(int count, char **_) { puts("regrow 9"); return count != 2; }'
untouched=$(<m2/var/lib/regrow/agent.pid)
has 'stopped after 0 of 2 nodes, at n3: .*rolled back' exits 1 regrow node upgrade --package broken
is "$untouched" cat m2/var/lib/regrow/agent.pid
cmp bin/regrow m3/usr/local/bin/regrow

cat bin/regrow - <<<'next version' >next
start 1 run regrow job run long
soon test -e job
start 1 upgrade regrow node upgrade --package next
# The job may be on the second node.
soon grep -E 'jobs still run on|restarting' upgrade.log
soon grep 'jobs still run on' upgrade.log
touch finish
wait "$(<upgrade.pid)" || { cat upgrade.log && false; }
is $'started\nended' cat job
for host in 2 3; do cmp next "/proc/$(<m$host/var/lib/regrow/agent.pid)/exe"; done
regrow status --wait 1m
is "$before" instances
has succeeded regrow job runs
