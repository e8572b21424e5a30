#!/bin/bash
# Machines join by token, and wrong tokens change nothing. Keys reach the nodes that need them and nobody else. A removed node
# is out for good, until it joins again. A backup and the files from the safe place make the cluster anew.
# shellcheck source=tests/cluster/lib.sh
. "$REPOSITORY/tests/cluster/lib.sh"

for host in 1 2 3 4; do echo "master-key: $PWD/n$host.key" >n$host.yaml; done
set_up() { # HOST init|join FLAG…
    at "$1" node "${@:2}" --no-service --config "n$1.yaml" --node "${NAME:-n$1}"
}
run() { agent "$1" --config "n$1.yaml"; }
for host in 1 4; do set_up $host init --address 10.77.0.$host; run $host; done
at 4 node token >foreign
regrow node token --expires 1s >expired
regrow node token >once

has 'token is of another cluster' exits 3 set_up 2 join foreign --via 10.77.0.1:8500
has 'node of another cluster' exits 3 set_up 4 join once
has 'damaged or cut short' exits 2 set_up 2 join <(head -c 100 once)
has 'give the token in a file' exits 2 set_up 2 join "$(<once)"
NAME=n1 has 'another machine has the name n1' exits 3 set_up 2 join once
soon is 1 eval 'regrow node token --list --json | jq length'
has 'token has expired' exits 3 set_up 2 join expired
exits 1 test -e n2/keys

echo "--- a join that fails after the token was used, and a machine with data"
agent 2
has 'an agent runs here' exits 3 set_up 2 join once
at 2 kv put mine 1
has 'in use on this machine' exits 3 set_up 2 join once
at 2 kv del mine
stop TERM n2
has 'node n2 now' set_up 2 join once
has 'node n2 already' set_up 2 join <once
NAME=copy has 'has the keys of n2' exits 3 set_up 2 join once
run 2
soon cmp n1/keys/ca.key n2/keys/ca.key
# A removal that is refused erases nothing.
exits 3 regrow node remove n1
test -e n1/keys/ca.key
has 'used already' exits 3 set_up 3 join once
regrow node token --uses 5 >many
REGROW_JOIN_TOKEN=$(<many) set_up 3 join
run 3
regrow store replicate
stop TERM n4
rm -r n4 n4.key
set_up 4 join many
run 4

reach() { curl -sS --unix-socket n4/regrow.sock http://localhost/api/cluster/reach/n4; }
soon is null reach
on 4 iptables -A INPUT -p tcp --dport 8500 -j REJECT --reject-with tcp-reset
has 'cannot reach the agent at https://10.77.0.4:8500' reach
# A write passes a node that drops all packets, as one without power does.
on 4 iptables -A INPUT -p tcp --dport 2379 -j DROP
regrow kv put passed yes --store https://10.77.0.4:2379,https://10.77.0.1:2379
on 4 iptables -F INPUT

echo "--- keys"
for host in 2 3; do soon cmp n1/keys/ca.key n$host/keys/ca.key; done
regrow token create boss --role admin >boss.token
regrow token create ops --role operator >ops.token
post() { curl -sS --cacert n1/keys/ca.pem --json null "https://10.77.0.1:8500/api/cluster/$1" "${@:2}"; }
for keys in master authority; do has 'only to nodes' post keys/$keys -H "token: $(<boss.token)"; done
has 'only the nodes of the store' post keys/authority --cert n4/keys/node.pem --key n4/keys/node.key
has 'denied' post join-tokens -H "token: $(<ops.token)"
echo -n hunter2 | regrow secret set password
regrow secret new-key n2.key
has 'The master key is' at 2 secret rotate
rm n4.key
soon grep -qF "$(sed -n 2p n2.key)" n4.key
exits 1 grep -rqF -f once -f many ./*.log n?/audit* n1/etcd

echo "--- a node that has joined after the move leads, and keeps the members"
for host in 1 2 3; do stop TERM n$host; done
soon has n4 at 4 kv get /regrow/leader
soon has 'store-replace[^'$'\n'']* ago' at 4 doctor --tasks --node n4
for host in 1 2 3; do run $host; done

echo "--- removal"
as() { regrow --agent https://10.77.0.1:8500 --token-file "$1.token" "${@:2}"; }
at 3 token create planted --role admin >planted.token
soon as planted node ls
as planted token create child --role admin >child.token
at 3 node token >planted-join
echo '{"service": {"name": "legacy", "port": 99}}' >legacy.json
at 3 service register legacy.json
soon has legacy regrow service ls
as boss token create staff --role operator >staff.token
has 'only an admin can revoke it.*--keep-keys' exits 3 as staff node remove n3
gossip=$(<n3/keys/gossip.key)
has 'add --keep-tokens.*: planted, child.*certificate of n3 is revoked.*revoked: planted, child' at 3 node remove n3
wait "$(<n3.pid)"
exits 1 test -e n3/keys/ca.key
exits 1 test -e n3.key
for token in planted child; do soon has revoked exits 3 as $token node ls; done
as boss node ls
lacks legacy regrow service ls
soon exits 5 regrow --data n3 --agent https://10.77.0.4:8500 node ls
soon exits 1 grep -F "$gossip" n{1,2,4}/keys/gossip.key
soon cmp n1/keys/ca.key n4/keys/ca.key
for token in planted-join many; do has 'token was revoked' exits 3 set_up 3 join $token; done
regrow node token | set_up 3 join
run 3
soon has 'n3 +[0-9.:]+ +alive' regrow serf members

echo "--- a token that a backup brings back stays revoked"
regrow token create stolen --role admin >stolen.token
record=$(regrow kv get /regrow/access/token/stolen)
regrow token revoke stolen
printf %s "$record" | etcdctl --cacert n1/keys/ca.pem --cert n1/keys/node.pem --key n1/keys/node.key --endpoints https://10.77.0.1:2379 put /regrow/access/token/stolen
has revoked exits 3 as stolen node ls
soon has '"revoked"' regrow kv get /regrow/access/token/stolen

echo "--- all nodes are lost"
soon at 2 token ls
at 2 token create ci --role operator >ci.token
soon regrow store snapshot backup.db
for host in 1 2 3 4; do power_off $host; done
mkdir safe
cp n1/keys/ca.* safe
rm -r n1 n2 n2.key
mkdir n1
cp -r safe n1/keys
regrow store restore backup.db --data n1
set_up 1 init
run 1
as boss node ls
has 'stay valid: ci.*certificate of n2 is revoked' regrow node remove n2 --keep-tokens
regrow node token | set_up 2 join
run 2
has 'unchanged|already' at 2 secret set password < <(echo -n hunter2)
as ci node ls
