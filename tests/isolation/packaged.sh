#!/bin/bash
# Debian's PostgreSQL runs in a sandbox with its own defaults. A release that needs a port of the node fails with a hint.
# `regrow down` leaves neither mounts nor rules.
# shellcheck source=tests/apps/lib.sh disable=SC2119
. "$REPOSITORY/tests/apps/lib.sh"

# It has the mounts of this script.
regrow agent --node n1 &>n1.log &
agent_pid=$!
soon regrow node ls
start 1 program busybox httpd -f -p 127.0.0.1:9200
cat >shop/regrow.yaml <<'END'
app: shop
groups:
  db:
    command: [sh, -ec, 'PATH=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1); initdb -N rows; exec postgres -D rows -p $PORT']
    user: postgres
    data: [rows]
    watch: []
    check: {tcp: true}
END
deploy
cat >>shop/regrow.yaml <<'END'
  web: {command: [bash, -ec, 'exec 3<>/dev/tcp/127.0.0.1/9200; exec busybox httpd -f -p $PORT'], check: {tcp: true}, drain: 0s}
END
has 'rolled back.*Connection refused.*hint: .*node_ports' exits 1 deploy
echo 'firewall: {node_ports: [9200]}' >>shop/regrow.yaml
lacks 'removed exception' deploy

# The removal of an exception comes with a warning, closes the port in the end, and can be rolled back.
calls_program() { regrow shell --app shop web -- bash -c 'exec 3<>/dev/tcp/127.0.0.1/9200'; }
calls_program
sed -i '/^firewall/d; s/exec 3<>[^;]*; //' shop/regrow.yaml
has 'warning: the removed exception of .firewall.node_ports' deploy --dry-run
has 'warning: the removed exception' deploy
soon has 'Connection refused' exits 1 calls_program
regrow rollback --app shop
calls_program

# The rules of a further app are inserted, and end up where a whole load puts them.
mkdir blog
echo 'worker: sleep 999' >blog/Procfile
regrow status --wait 1m
regrow deploy -C blog
rules() { iptables-save | grep '^-A'; }
inserted=$(rules)
iptables -t mangle -F
soon is "$inserted" rules

# A further app starts right after a reload of the firewall. Its rules must not be inserted into chains that no packet reaches.
mkdir wiki
echo "worker: bash -c 'exec 3<>/dev/tcp/127.0.0.1/9200' || echo the port is closed; sleep 999" >wiki/Procfile
iptables -t mangle -F OUTPUT
regrow deploy -C wiki
soon has 'the port is closed' regrow logs --app wiki

has "$PWD/n1-apps" cat /proc/mounts
regrow down
wait $agent_pid
lacks "$PWD/n1-apps" cat /proc/mounts
for program in iptables-save ip6tables-save; do lacks REGROW $program; done
