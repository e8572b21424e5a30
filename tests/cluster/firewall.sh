#!/bin/bash
# A node whose ports for the store are closed does not keep the others from replicating it.
# shellcheck source=tests/cluster/lib.sh
. "$REPOSITORY/tests/cluster/lib.sh"

on 2 iptables -A INPUT -p tcp --dport 2389:2390 -j DROP
for host in 1 2 3 4; do keys $host; node $host; done
regrow kv put greeting hello
has 'Leaving out n2: .*0.2:2389 does not answer.*on n1, n3, n4.*survives' regrow store replicate --wait 15s
soon is hello at 2 kv get greeting
