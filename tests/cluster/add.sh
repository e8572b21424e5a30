#!/bin/bash
# `cluster create` names each machine that is not ready, adds the others, and finishes when it is repeated, also after kills. Then the
# first node is lost, and the others go on with the secrets and the authority. A fourth machine becomes a worker.
# shellcheck source=tests/cluster/machines.sh
. "$REPOSITORY/tests/cluster/machines.sh"

boot 2 3 4
add=(regrow cluster create --cluster prod root@10.77.0.2 guest@10.77.0.3 root@10.77.0.4)
cp known_hosts right_keys
printf '10.77.0.2 %s\n10.77.0.3,10.77.0.4 %s\n' "$(<user.pub)" "$(<host.pub)" >known_hosts
start 4 squatter busybox httpd -f -p 8500
soon curl -s 10.77.0.4:8500
has '0.2: .*host key has changed.*0.3: cannot become root.*0.4: port 8500 .* is taken' exits 3 "${add[@]}" --accept-new
cp right_keys known_hosts
has 'n2 .* founds the cluster' exits 3 "${add[@]}" --dry-run
is '' find m2 m3 m4 -name '*regrow*'

killed_at() { # TEXT [HOST]: kills the command, and that machine, when it has printed this
    start 1 add "${add[@]}"
    soon grep -q "$1" add.log
    stop KILL add
    [ $# = 1 ] || { kill_all "$2" && boot "$2"; }
    rm add.log
}
killed_at 'n2: installing regrow'
killed_at 'n2: founding' 2
has 'n2: ready.*has 1 node.*0.3: cannot become root.*0.4: port 8500' exits 3 "${add[@]}"
has 'Cluster: prod' regrow kv put greeting hello
echo -n hunter2 | regrow secret set password

stop TERM squatter
inside 3 'echo "guest ALL=(ALL) NOPASSWD: ALL" >/etc/sudoers.d/guest'
killed_at 'n3: joining' 3
killed_at 'Replicating the store'
has 'has 3 nodes, and survives the loss of any one.*has one copy.*prod/recovery.key' "${add[@]}"
agents=$(cat m?/var/lib/regrow/agent.pid)
has '(is a node already.*){3}' "${add[@]}"
is "$agents" cat m?/var/lib/regrow/agent.pid
has 'prod +\* +n2, n3, n4' regrow context ls
has 'run it on a node' exits 2 regrow down
has 'run it on a node' exits 2 regrow store status
regrow store snapshot copy.db
for file in m2/etc/regrow/master.key m2/var/lib/regrow/keys/{ca,node}.key; do
    exits 1 grep -rqF -- "$(sed -n 2p "$file")" config copy.db m?/var/lib/regrow/{agent.log,etcd}
done

echo "--- the first node is lost"
kill_all 2
soon is hello regrow kv get greeting
mkdir app
cat >app/regrow.yaml <<'END'
cluster: shop
groups:
  web: {command: [sh, -c, 'echo "$PASSWORD" >/srv/seen; exec sleep 600'], user: root, environment: {PASSWORD: {secret: password}}, size: 2}
END
soon regrow apply app
soon is $'hunter2\nhunter2' cat m{3,4}/srv/seen
has 'certificate of n2 is revoked' regrow node remove n2
rm -r m2
boot 2
has 'n2 .* joins.*has 3 nodes, and survives' "${add[@]}"

echo "--- a worker"
boot 5
has 'has a cluster already' exits 3 regrow cluster create root@10.77.0.5
has 'n5 .* joins as a worker.*has 3 control nodes and 1 worker' regrow node add root@10.77.0.5
has 'n5 has the other role' exits 3 regrow node add root@10.77.0.5 --role control
sed -i 's/size: 2/placement: {per_node: 1}/' app/regrow.yaml
regrow apply app
soon is hunter2 cat m5/srv/seen
has '(connected.*){4}' jq -c .network <(regrow status --json)
is '' find m5 -name master.key -o -name ca.key -o -name gossip.key

echo "--- without an open port, and from a second laptop"
has 'n4 +ready' regrow --agent ssh://admin@10.77.0.3 node ls
iptables -A OUTPUT -p tcp --dport 8500 -j DROP
has 'n4 +ready' regrow node ls
iptables -F OUTPUT
export XDG_CONFIG_HOME=$PWD/second
has 'now use the cluster default' regrow node add root@10.77.0.4 -J admin@10.77.0.3
is hello regrow kv get greeting
regrow context use local
exits 5 regrow kv get greeting
is hello regrow --context default kv get greeting
has 'acts as root' exits 2 regrow --agent ssh://root@10.77.0.3 --token-file any status

echo "--- a revoked context gets a new key"
certificate=second/regrow/contexts/default/client.pem
key=$(openssl x509 -in $certificate -noout -pubkey)
inside 4 regrow key revoke "$(openssl x509 -in $certificate -noout -serial | cut -d= -f2)"
regrow node add root@10.77.0.4
new_key=$(openssl x509 -in $certificate -noout -pubkey)
[ "$new_key" != "$key" ]
