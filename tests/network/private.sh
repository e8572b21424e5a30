#!/bin/bash
# What keeps a node out of the private network is named before anything changes. A running cluster changes over without losing a
# request, keeps strangers out, and heals by itself. Host 3 is a worker, and host 4 a stranger on the same link.
# shellcheck source=tests/network/lib.sh disable=SC2016
. "$REPOSITORY/tests/network/lib.sh"
let_groups_write

own_node 1
own_node 2
worker 3
soon has n3 regrow node ls
cat >regrow.yaml <<'END'
cluster: shop
groups:
  web: {command: [python3, app.py], size: 3, check: /up, domain: shop.test}
  front: {command: [python3, caller.py, "http://${service.web}/", calls], placement: {nodes: [n1]}}
  # It listens on all addresses, whatever it is told.
  careless: {command: [python3, -m, http.server, "${PORT}"], check: /, placement: {nodes: [n2]}}
routes:
  web: {https: optional}
END
regrow apply --wait 1m
echo '10.77.0.1 shop.test' >>hosts
refused() { # PATTERN SETTINGS
    echo "network: {private: true${2:+, $2}}" | cat regrow.yaml - >refused.yaml
    has "$1" exits 3 regrow apply refused.yaml
    is '' network
}

echo '--- obstacles'
on 3 iptables -A INPUT -p udp --dport 7947 -j DROP
refused 'n3: its UDP port 7947 is blocked'
on 3 iptables -F INPUT
on 2 ip route add 10.213.8.0/24 via 10.77.0.4
refused 'n2: `network.range` 10.213.0.0/16 collides with its route to 10.213.8.0/24 on eth0'
on 2 ip route del 10.213.8.0/24
refused 'collides with its route to 10.77.0.0/24' 'range: 10.77.0.0/16'
refused 'n1: cannot listen on UDP port 7946' 'port: 7946'
mkdir bare
ln -s /usr/sbin/{ip,iptables-save,iptables-restore} "$(command -v regrow)" bare
stop TERM n2
start 2 n2 env PATH="$PWD/bare" regrow agent --node n2 --data n2 --address 10.77.0.2 --http 0.0.0.0:8500 --gossip 0.0.0.0:7946 \
    --store https://10.77.0.1:2379
soon regrow node ls --data n2
settled
refused 'n2: the program `wg` is not installed; install the package wireguard-tools'
ln -s /usr/bin/wg bare
on 2 ip link add test type wireguard 2>/dev/null || refused 'n2: its kernel has no WireGuard'
stop TERM n2
own_node 2
settled

echo '--- a firewall that iptables cannot overrule holds the changeover back'
on 2 nft 'add table inet own; add chain inet own in { type filter hook input priority 9; }; add rule inet own in iifname "regrow*" ct state new drop'
echo 'network: {private: true}' | cat regrow.yaml - >held.yaml
regrow apply held.yaml
soon has 'n2 does not answer' regrow status
is '10.77.0.' sh -c "echo '$(endpoints web)' | cut -c 1-8 | sort -u"

echo '--- the changeover'
capture() { # Sends requests, and records the link of host 1 in link.pcap
    start 1 tcpdump tcpdump -i eth0 -Z root --immediate-mode -U -w link.pcap 'not port 443'
    soon grep -q listening tcpdump.log
    for _ in {1..9}; do has web- get https://shop.test/plain-text; done
    stop INT tcpdump
    rm tcpdump.log
}
regrow proxy ca >roots.pem
capture
grep -aq 'GET /plain-text' link.pcap
has 'web-' on 2 curl -sSm 3 "$(endpoints web | head -n 1)"
start_load 4 load http://shop.test/
echo 'network: {private: true}' >>regrow.yaml
on 2 nft delete table inet own
soon is 'connected connected connected' network
regrow apply --wait 3m
end_load load
goes_on calls
is '10.213.0.' sh -c "echo '$(endpoints web)' | cut -c 1-9 | sort -u"

echo '--- nothing is readable on the link, and a stranger reaches no instance'
capture
exits 1 grep -aq 'GET /plain-text' link.pcap
for endpoint in $(endpoints web) $(endpoints careless); do
    on 1 curl -fsS -o /dev/null "$endpoint"
    host=$(regrow status --json | jq -r ".network[] | select(.address == \"${endpoint%:*}\").node[1:]")
    on 4 ip route replace "${endpoint%:*}" via "10.77.0.$host"
    exits 28 on 4 curl -sm 1 "$endpoint"
    exits 28 on 4 curl -sm 1 "10.77.0.$host:${endpoint#*:}"
done
exits 1 grep -rF "$(<n2/network/private.key)" ./*.log
lacks -F "$(<n2/network/private.key)" regrow kv get --prefix /regrow/

echo '--- doctor'
has 'has handshakes with 2 nodes, and carries 1420 bytes' exits '0|1' regrow doctor --node n1
on 2 ip link set eth0 mtu 1400
has 'packets of 1420 bytes do not reach n2, but small ones do' exits 1 regrow doctor --node n1
on 2 ip link set eth0 mtu 1500

interface() { on "$1" ip -br link | grep -o '^regrow[0-9a-f]*'; }
reaches() { # HOST HOST: by the private network
    local address
    address=$(regrow status --json | jq -r ".network[] | select(.node == \"n$2\").address")
    exits 7 on "$1" curl -sm 1 "$address:9"
}
is_whole() {
    soon reaches 1 "$1"
    soon reaches "$1" $((5 - $1))
    settled
    soon is 'connected connected connected' network
    for host in 1 2 3; do soon is 200 via $host code https://shop.test/; done
}

echo '--- a partition'
on 2 iptables -A INPUT -i eth0 -j DROP
soon has 'n2 +failed' regrow node ls
on 2 iptables -D INPUT -i eth0 -j DROP
is_whole 2

echo '--- a reboot, and a crash of WireGuard'
reboot() { # HOST: its kernel forgets everything
    power_off "$1"
    on "$1" ip link del "$(interface "$1")" 2>/dev/null || true
    on "$1" ip route flush table local to root 240.0.0.0/5
    for table in mangle nat filter; do on "$1" iptables -t $table -F && on "$1" iptables -t $table -X; done
}
reboot 2
own_node 2
is_whole 2
pids 1 wireguard-go | xargs -r kill -KILL
soon reaches 1 2

echo '--- without its routes, a node sends nothing in plain text, and gets them back'
on 1 ip route add default via 10.77.0.4
start 4 leaks tcpdump -lni eth0 -Z root net 240.0.0.0/5 or net 10.213.0.0/16
soon grep -q listening leaks.log
on 1 ip link set "$(interface 1)" down
for address in 10.213.0.9 244.0.0.9; do exits 28 on 1 curl -sm 0.3 "$address"; done
on 1 ip link set "$(interface 1)" up
soon has '244.0.0.0/6' on 1 ip route
stop INT leaks
grep -x '0 packets captured' leaks.log

echo '--- a new address'
reboot 3
on 3 ip address del 10.77.0.3/24 dev eth0
on 3 ip address add 10.77.0.33/24 dev eth0
rm -r n3/keys
regrow key node n3 --worker --address 10.77.0.33 --out n3/keys
agent 3 --address 10.77.0.33 --http 0.0.0.0:8500 --control https://10.77.0.1:8500
soon reaches 1 3
soon reaches 3 2
soon is 200 via 33 code https://shop.test/

echo '--- a removed node is taken out'
regrow node remove n3 --yes
soon is 1 sh -c "wg show $(interface 1) peers | wc -l"

echo '--- and back'
settled
start_load 4 back http://shop.test/
sed -i '$d' regrow.yaml
regrow apply --wait 3m
end_load back
soon lacks regrow ip link
# Only the chains of closed ports stay.
soon lacks 'REGROW-[0-9a-f]' iptables-save
is '10.77.0.' sh -c "echo '$(endpoints web)' | cut -c 1-8 | sort -u"
exits 7 on 4 curl -sm 3 "$(endpoints web | head -n 1)"
