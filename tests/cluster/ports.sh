#!/bin/bash
# `cluster create` and `node add` name all closed and taken ports at once, in both directions, before they change anything.
# When the ports are open, the same command finishes.
# shellcheck source=tests/cluster/machines.sh
. "$REPOSITORY/tests/cluster/machines.sh"

boot 2 3 4 5
create=(regrow cluster create root@10.77.0.{2,3})
on 2 iptables -A INPUT -p tcp --dport 2389:2390 -j DROP
on 3 iptables -A INPUT -p udp --dport 7947 -j DROP
on 3 iptables -A INPUT -p tcp --dport 443 -j REJECT --reject-with icmp-host-prohibited
# The test of UDP must not depend on the answers of the kernel.
on 2 iptables -A OUTPUT -p icmp -j DROP
start 2 website busybox httpd -f -p 80
start 5 squatter busybox httpd -f -p 8500
soon curl -s 10.77.0.2 10.77.0.5:8500

started=$SECONDS
exits 3 "${create[@]}" root@10.77.0.5 &>refusal
echo "refused after $((SECONDS - started)) s"
is 'regrow: ports between the nodes are closed; nothing was changed
  n2 (10.77.0.2) cannot be reached from n3 at 2389/tcp, 2390/tcp
  n3 (10.77.0.3) cannot be reached from n2 at 7947/udp' grep -A 2 '^regrow:' refusal
has 'port 80 of n2 is taken.*port 443 of n3 cannot be reached.*nothing was changed.*0.5: port 8500 .* is taken' cat refusal
is '' find m2 m3 -name '*regrow*'
has 'ports between the nodes are closed.*2389/tcp' exits 3 regrow node add root@10.77.0.{2,3} --dry-run
lacks closed "${create[@]}" --no-port-check --dry-run

for host in 2 3; do on $host iptables -F; done
stop TERM website
lacks 'closed|Warning: port' "${create[@]}"

echo '--- between a new machine and the nodes'
on 2 iptables -A INPUT -s 10.77.0.4 -p tcp --dport 8500 -j DROP
on 4 iptables -A INPUT -p udp --dport 7946 -j DROP
exits 3 regrow node add root@10.77.0.4 &>refusal
has 'n4 .* from n2, n3 at 7946/udp.*n2 .* from n4 at 8500/tcp' cat refusal
is '' find m4 -name '*regrow*'
