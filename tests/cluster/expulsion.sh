#!/bin/bash
# The nodes change the gossip key when one of them is revoked, also one that was off then. The revoked node keeps the old key.
# shellcheck source=tests/cluster/lib.sh
. "$REPOSITORY/tests/cluster/lib.sh"

for host in 1 2 3; do keys $host; node $host --event-handler "user:deploy=touch $PWD/handled-$host"; done
soon has 'n2[^\n]*alive.*n3.*alive' regrow serf members
old=$(<n1/keys/gossip.key)
stop TERM n3

# A certificate that was replaced expels nobody.
replaced=$(regrow key ls | awk '$2 == "n1" { print $NF }')
regrow key rotate node
regrow key revoke "$replaced"
regrow key revoke n2
soon grep 'node n2 is revoked' n1.log
soon exits 1 grep -F "$old" n1/keys/gossip.key
is 1 grep -c 'is expelled' n1.log
node 3 --event-handler "user:deploy=touch $PWD/handled-3"
soon cmp n1/keys/gossip.key n3/keys/gossip.key
is "$old" cat n2/keys/gossip.key
exits 1 grep -F "$(<n1/keys/gossip.key)" ./*.log
lacks -F "$(<n1/keys/gossip.key)" regrow kv get /regrow/access/gossip-rotations

soon has 'n2 +[0-9.:]+ +left' regrow serf members
soon has 'n3 +[0-9.:]+ +alive' regrow serf members
at 2 serf event deploy from-n2
soon test -e handled-2
at 3 serf event other
exits 1 test -e handled-1
at 3 serf event deploy from-n3
soon test -e handled-1
