#!/bin/bash
# Each of three members hangs in turn: no lease ends, so a group with `at_most_one` keeps running, and `store recover` is refused
# on that node. Then a node with a member is revoked: it leaves the store before the gossip key changes.
# shellcheck source=tests/cluster/lib.sh
. "$REPOSITORY/tests/cluster/lib.sh"

for host in 1 2 3; do keys $host; node $host; done
regrow store replicate --members 3
cp "$(command -v sleep)" single
cat >regrow.yaml <<END
cluster: shop
groups:
  single: {command: [$PWD/single, "600"], at_most_one: true, placement: {nodes: [n1]}}
END
regrow apply
soon is 1 count 1 single
single=$(pids 1 single)

for host in 1 2 3; do
    soon grep -q has_run n$host/etcd/member.json
    kill -STOP "$(pids $host etcd)"
    has 'the store has its majority' exits 3 at $host store recover --yes
    # Longer than a lease.
    sleep 12
    kill -CONT "$(pids $host etcd)"
    soon has '"can_lose": *1' regrow store status --json
    is "$single" pids 1 single
done

old=$(<n1/keys/gossip.key)
regrow key revoke n3
soon grep "member on n3 is removed" n1.log
soon exits 1 grep -F "$old" n1/keys/gossip.key
soon cmp n1/keys/gossip.key n2/keys/gossip.key
is "$old" cat n3/keys/gossip.key
exits 1 grep -rqa gossip-rotations n3/etcd
soon at 2 kv put greeting hello
