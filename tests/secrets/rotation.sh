#!/bin/bash
# The master key of an encrypted store changes 25 times while a client writes, or 100 times with REGROW_FULL=1. The agent is
# killed in every fifth change. All values open with the last key alone, and a change writes as little with much data as with none.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"

up() { agent 1 --master-key master.key; }
rotate() { regrow secret new-key master.key && regrow secret rotate; } 2>>rotate.log
written() { awk '/^wchar/ {print $2}' "/proc/$(<n1.pid)/io"; }
# The least of three, since the agent writes other things too.
cost() { for _ in 1 2 3; do before=$(written); rotate; echo $(($(written) - before)); done | sort -n | sed -n 1p; }
# The agent opens each value to compare it.
all_open() { is "$(wc -l <values.env)" grep -c unchanged <(regrow secret import values.env); }

regrow secret new-key master.key
up
regrow kv put /app/before plain-before
grep -rq plain-before n1/store
echo '{cluster: prod, store: {encrypt: all}}' >regrow.yaml
regrow apply
soon has 'whole store' regrow secret ls

empty=$(cost)
for number in {1..200}; do echo "S$number=$(openssl rand -hex 1024)"; done >values.env
regrow secret import values.env >/dev/null
for number in {1..4}; do openssl rand -hex 500000 | etcdctl put "/app/large/$number"; done
full=$(cost)
echo "a change writes $empty bytes with no data, and $full with 200 secrets and 4 MB of keys"
[ "$full" -lt $((empty + 4096)) ]

for ((number = 0; number < 700; number++)); do
    [ ! -e finished ] || break
    if regrow kv put "/app/load/$number" plain-load; then echo "/app/load/$number" >>acknowledged; fi
    if echo "v$number" | regrow secret set "load$number"; then echo "load$number=v$number" >>values.env; fi
    sleep 0.1
done >/dev/null 2>&1 &
load=$!
rounds=${REGROW_FULL:+100}
touch acknowledged
for ((round = 1; round <= 100; round++)); do
    [ $round -le "${rounds:-25}" ] || [ "$(wc -l <acknowledged)" -le 10 ] || break
    if ((round % 5)); then rotate; else
        regrow secret new-key master.key 2>>rotate.log
        regrow secret rotate 2>>rotate.log &
        sleep "0.$(printf %03d $((RANDOM % 150)))"
        stop KILL n1
        wait $! || true
        up
        regrow secret rotate 2>>rotate.log
    fi
    sed -i '3,$d' master.key
done
touch finished
wait $load
stop KILL n1
up
all_open
[ "$(wc -l <acknowledged)" -gt 10 ]
etcdctl get --prefix --keys-only /app/load/ >stored
is '' exits 1 grep -vxFf stored acknowledged

echo "--- files, snapshots and backups are encrypted, and open only with the key"
echo '{cluster: prod, store: {encrypt: all, backup: {to: backups}}}' >regrow.yaml
regrow apply
soon compgen -G 'backups/*.db'
regrow store snapshot snapshot.db
stop TERM n1
is '' exits 1 grep -rl -e plain- -e /app/ n1/store backups snapshot.db
regrow secret new-key other.key
has 'is not in other.key' exits 1 regrow agent --node n1 --data n1 --master-key other.key
mv n1 lost
has 'is not in other.key' exits 1 regrow store restore snapshot.db --master-key other.key
regrow store restore snapshot.db --master-key master.key
is '' exits 1 grep -rl plain- n1/store
up
all_open

echo "--- and back"
echo 'cluster: prod' >regrow.yaml
regrow apply
soon test ! -e n1/store/key
stop KILL n1
agent 1 --master-key other.key
is plain-before etcdctl get --print-value-only /app/before
