#!/bin/bash
# The three commands of the README on a Debian 12 and two Debian 13 with only sshd and ufw. One is behind NAT, and one has no package of
# etcd or HAProxy. The site survives a reboot of each, and a stranger reaches only ssh and the proxy.
# shellcheck source=tests/databases/site.sh disable=SC2119
. "$REPOSITORY/tests/databases/site.sh"
# shellcheck source=tests/servers/servers.sh
. "$REPOSITORY/tests/servers/servers.sh"

order() { VIA=$1 get -f -m 10 -X POST https://shop.example.com; } # HOST
orders() { sql 'select count(*) from shop_order' 2>/dev/null; }

start_internet
serve_web
make_release
behind_nat 3 10.78.3.2
rent_server 2 debian-12
rent_server 3 debian-13
rent_server 4 few-13
for host in 2 3 4; do inside $host 'echo 10.77.0.2 shop.example.com >>/etc/hosts'; done
curl -fsS $WEB/release/install.sh | sh -s -- --prefix "$PWD/laptop"
PATH=$PWD/laptop/bin:$PATH

script -qec "$(readme 1)" created.log <<<yes
has 'n2 .*etcd \(of the release\), haproxy \(of the release\), wg.*n3 .*\(NAT\) +regrow, etcd, haproxy' cat created.log
has 'n4 .*etcd \(of the release\), haproxy \(of the release\).*n2 \(ufw\)' cat created.log
for host in 2 3 4; do has 'Version: 3\.5\.' inside $host etcd --version; done
copy_shop
rm regrow.yaml
sh -c "$(readme 2)"
soon is '0 orders shipped' sh -c "$(readme 3) --no-progress-meter"
soon is_whole
for host in 2 3 4; do soon order $host; done

for host in 2 3 4; do
    echo "--- n$host reboots"
    order $host
    before=$(orders)
    reboot_server $host
    within 5 is_whole
    soon order $host
    [ "$(orders)" -gt "$before" ]
    regrow status --wait 5m >/dev/null
done
for host in 2 3 4; do is '22 80 443' open_ports 5 $host; done
