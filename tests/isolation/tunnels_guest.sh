#!/bin/bash
# The part of tunnels.sh that runs in the VM. Its hosts n1 and n2 are network namespaces.
# shellcheck source=tests/support/lib.sh disable=SC2016
. "$REPOSITORY/tests/support/lib.sh"
grep -q systemd.unit=test.service /proc/cmdline || { echo "this script changes its machine: run tunnels.sh" >&2 && exit 2; }
export HOST1=n1 HOST2=n2
patiently() { soon "$@" &>/dev/null || soon "$@"; }

modprobe -a overlay wireguard
regrow secret new-key master.key
mkdir shop n1-apps
echo hello >shop/index.html
for host in 1 2; do
    ip netns add n$host
    (umask 077 && wg genkey >$host.key)
done
ip link add eth0 netns n1 type veth peer name eth0 netns n2
for host in 1 2; do
    peer=$((3 - host))
    on $host ip -batch - <<END
link add office type wireguard
address add 10.77.0.$host/24 dev eth0
address add 10.78.0.$host/24 dev office
link set lo up
link set eth0 up
link set office up
END
    on $host wg set office listen-port 51820 private-key $host.key \
        peer "$(wg pubkey <$peer.key)" endpoint 10.77.0.$peer:51820 allowed-ips 10.78.0.$peer
    start $host office$host busybox httpd -f -p 10.78.0.$host:9000 -h shop
done
mount --make-rprivate /
for host in 1 2; do
    mkdir files$host
    mount --bind files$host n1-apps
    member $host --master-key master.key --address 10.77.0.$host --http 10.77.0.$host:8500
    umount n1-apps
done
echo '{cluster: prod, network: {private: true}}' >regrow.yaml
patiently regrow apply
patiently has '("connected".*){2}' regrow status --json

cat >shop/regrow.yaml <<'END'
app: shop
groups:
  web:
    size: 2
    placement: {spread: node}
    command:
      - sh
      - -c
      - |
        busybox httpd -f -p $PORT &
        office=10.78.0.$((3 - $(echo $REGROW_NODE | tr -d n))):9000
        until curl -fsSm 10 --fail-early $FIRST:7948 $SECOND:7948 $office; do sleep 5; done
        echo "$REGROW_NODE reaches all"
        wait
    environment: {FIRST: "${instance.web-0}", SECOND: "${instance.web-1}"}
    check: {tcp: true, interval: 10s, timeout: 10s}
    update: {health_within: 3m}
END
regrow deploy -C shop
for host in 1 2; do patiently has "n$host reaches all" regrow logs shop-web; done
for host in 1 2; do is hello on $host curl -fsSm 30 10.78.0.$((3 - host)):9000; done
exits '7|28' on 1 curl -sm 5 10.78.0.2:20000
