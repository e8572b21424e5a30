#!/bin/bash
# The ensemble of examples/zookeeper elects its leader, and keeps its data through the loss of a node and a rolling update.
# shellcheck source=tests/network/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/network/lib.sh"

for host in 1 2 3; do own_node $host; done
soon has n3 regrow node ls
cp "$REPOSITORY/examples/zookeeper/regrow.yaml" shop
echo '  client: {command: [sleep, "600"], environment: {ZK: "${service.zk}"}, placement: {nodes: [n1]}}' >>shop/regrow.yaml
deploy
ensemble=$(regrow shell zk-client -- printenv ZK)

mode() { on "$1" bash -c "exec 3<>/dev/tcp/10.77.0.$1/2181 && echo srvr >&3 && sed -n 's/^Mode: //p' <&3"; }
modes() { for host; do mode "$host"; done | sort | xargs; }
client() { java -XX:TieredStopAtLevel=1 -cp /usr/share/java/zookeeper.jar org.apache.zookeeper.ZooKeeperMain -server "$ensemble" "$@"; }
is 'follower follower leader' modes 1 2 3
client create /order one

echo '--- a node is lost: that of the leader, unless it has the store'
lost=$([ "$(mode 2)" = leader ] && echo 2 || echo 3)
power_off "$lost"
soon is 'follower leader' modes 1 $((5 - lost))
soon client set /order two
own_node "$lost"
soon is 'follower follower leader' modes 1 2 3
settled

echo '--- a rolling update'
before=$(group_pids zk)
sed -i s/Xmx256m/Xmx200m/ shop/regrow.yaml
deploy
is 0 jq -n "$before - ($before - $(group_pids zk)) | length"
is 'follower follower leader' modes 1 2 3
client get /order >order
grep -x two order
