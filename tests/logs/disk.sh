#!/bin/bash
# Each line is archived once, through kills, rotations and a full disk. What the limits drop is counted.
# shellcheck source=tests/logs/lib.sh
. "$REPOSITORY/tests/logs/lib.sh"

mkdir -p n1/logs
mount -t tmpfs -o size=16m,mode=700 none n1/logs
agent 1
spec 'size: 1, logs: {size_mib: 1, keep: 20}' </dev/null
for round in 0 1 2; do
    numbered $((round * 20000 + 1)) $((round * 20000 + 20000)) >>input
    stop KILL n1
    agent 1
done

cat /dev/zero >n1/logs/filler || true
numbered 60001 80000 >>input
soon has 'No space left' state .error
rm n1/logs/filler
soon is 1 count web n=80000
texts web 'n>0' | tac | cmp - input
soon is '[null,0]' state '[.error, .archive[].gaps]'

echo "--- lower limits restart nothing"
lines=$(state '.archive[].lines')
spec 'size: 1, logs: {size_mib: 1, keep: 20, archive_mib: 1}' <<<'logs: {down: {protocol: loki, url: "http://127.0.0.1:3100"}}'
soon has refused state .targets.down.error
head -c 1500000 /dev/urandom | base64 -w 1000 >>input
soon is true state ".archive[] | .bytes <= 1048576 and .dropped > 0 and .lines + .dropped == $lines + 2000"
spec 'size: 1, logs: {size_mib: 1, keep: 20, archive_for: 1s}' <<<'logs: {down: {protocol: loki, url: "http://127.0.0.1:3100"}}'
soon has "regrow_log_dropped_lines_total.object=.group/web.. $((lines + 2000))" curl -s 127.0.0.1:8500/metrics
is true state '.targets.down | .dropped >= 2000 and .pending == 0'
