#!/bin/bash
# ufw and firewalld change only with consent. They admit the nodes and no stranger to the cluster's ports, also after a reboot, and
# close again for a node that is removed. The user's own rules stay, also a limit of logins and a ban of outgoing traffic.
# shellcheck source=tests/backups/machines.sh
. "$REPOSITORY/tests/backups/machines.sh"
# shellcheck source=tests/servers/servers.sh
. "$REPOSITORY/tests/servers/servers.sh"

rules() { # firewalld lists its own in any order
    inside 2 ufw show added && inside 3 'firewall-cmd --list-all && firewall-cmd --permanent --list-all' | tr -s ' ' '\n' | sort
}
is_connected() { is "$1" sh -c "regrow status --json | jq '[.network[] | select(.state == \"connected\")] | length'"; } # COUNT

serve_web
for host in 2 3 4; do rent_server $host debian-13; done
inside 3 'ufw disable && apt-get -q update && apt-get install -qy --no-install-recommends firewalld' &>>boot.log
soon inside 3 firewall-cmd --state
inside 3 firewall-cmd --add-port=9000/tcp
inside 2 "ufw default deny outgoing && ufw allow out to 10.77.0.1"
before=$(rules)
machines=(root@10.77.0.{2,3})

echo '--- without consent'
has 'ufw is on there: .--firewall open.*firewalld is on there' exits 3 regrow cluster create "${machines[@]}"
has 'not confirmed' exits 3 script -qec "regrow cluster create ${machines[*]}" /dev/null <<<no
has 'ufw is on there.*ufw denies outgoing traffic on n2' exits 3 regrow cluster create "${machines[@]}" --yes --firewall keep
has 'ufw is on there' exits 3 regrow node add "${machines[@]}"
has 'firewalls of n2 \(ufw\), n3 \(firewalld\) are opened.*outgoing, on n2' regrow cluster create "${machines[@]}" --yes --dry-run
is "$before" rules

echo '--- with consent'
regrow cluster create "${machines[@]}" --yes
has 9000/tcp inside 3 firewall-cmd --list-ports
lacks 'are opened' regrow node add "${machines[@]}" --firewall open
inside 2 ufw delete allow 80/tcp
two_nodes=$(rules)
has 'firewalls of n4 .*n2 .*n3 .*for everybody, on n4:.*has 3 nodes' regrow node add root@10.77.0.4 --yes
reboot_server 3
soon is_connected 3
for host in 2 3 4; do is 22 open_ports 5 $host; done
has '22 2379 2389 2390 7946 8500' open_ports 4 3

echo '--- a removed node'
has 'Closing the firewalls of the other nodes for 10.77.0.4' regrow node remove n4 --yes
inside 3 firewall-cmd --add-port=9000/tcp
is "$two_nodes" rules

echo '--- more commands than ufw allows logins'
inside 2 ufw limit 22/tcp
inside 3 systemctl stop ssh.socket ssh.service
# Exit code 5: the store's two members restart after the revocation.
for _ in {1..12}; do has 'n2 +ready' sh -c 'regrow node ls || [ $? = 5 ]'; done
soon regrow node ls
