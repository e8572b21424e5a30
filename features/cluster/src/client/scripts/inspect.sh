#!/bin/sh
# Reports the state of this machine for decide/machine.rs. It changes nothing.
# shellcheck source=features/cluster/src/client/scripts/lib.sh
. ./lib.sh
set +e

echo "time $(date +%s)"
echo "system $(uname -s)"
echo "architecture $(uname -m)"
echo "host-name $(uname -n)"
for folder in $data /var/lib; do df -Pk "$folder" | awk 'NR == 2 { print "free-kib", $4 }'; done
echo "${SSH_CONNECTION-}" | awk '{ print "address", $3; print "ssh-port", $4 }'
ip -o address show scope global | awk '{ sub("/.*", "", $4); print "address", $4 }'
for address in $(hostname -I); do echo "address $address"; done
# The states of listening sockets. Source: proc(5).
cat /proc/net/tcp /proc/net/tcp6 | awk '$4 == "0A" { sub(".*:", "", $2); print "port", $2 }'
cat /proc/net/udp /proc/net/udp6 | awk '$4 == "07" { sub(".*:", "", $2); print "udp-port", $2 }'
firewall=$(active_firewall)
echo "firewall $firewall"
[ "$firewall" = ufw ] && ufw_denies_outgoing && echo "denies-outgoing yes"
if grep -qs '^behind-nat: *true' $settings; then
    sed -n 's/^address:[ "'\'']*\([0-9.]*\).*/nat-address \1/p' $settings
fi
for name in etcd haproxy wg iptables dpkg rpm; do has $name && echo "has $name"; done
for name in etcd haproxy; do
    echo "runs $name $(version_of $name 2>/dev/null | head -n 1)"
    sed "s/^/brought $name /" $brought/$name/archive.sha256
done
has_systemd && echo "has systemd"
# A container has no lists of its kernel's modules.
modules=/lib/modules/$(uname -r)
if [ -s "$modules/modules.dep" ]; then
    for name in xt_conntrack $(has wireguard-go || echo wireguard); do
        grep -qs "/$name\.ko" "$modules/modules.dep" "$modules/modules.builtin" || echo "lacks-module $name"
    done
fi

if [ -x "$program" ]; then
    echo "version $("$program" --version)"
    [ "$program" = $unpackaged ] || echo "packaged yes"
    "$program" node join --help >/dev/null && echo "can-join yes"
    own=$(digest "$program")
    echo "digest $own"
    sed -n "s/^$own /digest /p" $notes/package
fi
if is_in_use; then
    grep -oE '"(http|etcd|rpc|gossip)":"[^"]*' $data/doors.json | sed 's/.*:/own-port /'
    pid=$(agent_pid)
    if [ -z "$pid" ]; then
        echo "agent unmanaged"
    elif [ "$(readlink "/proc/$pid/exe")" = "$(readlink -f "$program")" ]; then
        echo "agent current"
    else
        echo "agent outdated"
    fi
fi
[ -z "$(ls $data/instances)" ] || echo "instances yes"
awk '/BEGIN CERT/, /END CERT/ { print "authority", $0 }' $data/keys/ca.pem &&
    awk '/BEGIN CERT/, /END CERT/ { print "certificate", $0 }' $data/keys/node.pem
exit 0
