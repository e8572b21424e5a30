#!/bin/bash
# The last part of try.sh: one command makes a cluster of three Debians that have only systemd and sshd. It is upgraded under load,
# and loses each machine in turn. Usage: sudo packaging/try-cluster.sh PROGRAM FOLDER, with the FOLDER that try.sh has filled.
set -Eeuo pipefail
program=$(realpath "$1") folder=$(realpath "$2")
# The machines and their network are inside namespaces of this script.
[ $# = 3 ] || exec unshare --net --mount "$0" "$program" "$folder" inside
mkdir -p /run/netns
mount -t tmpfs tmpfs /run/netns
rm -rf "$folder/cluster"
mkdir "$folder/cluster"
cd "$folder/cluster"
unset "${!REGROW_@}" http_proxy
export XDG_CONFIG_HOME=$PWD/config

say() { printf '\n[%3d s] %s\n' $SECONDS "$*"; }
regrow() { "$program" "$@"; }
on() { ssh -F ssh_config "root@10.77.0.$1" "${@:2}"; }
package() { echo "$folder/tree/packages/regrow_$1_$(dpkg --print-architecture).deb"; }
until_ok() {
    local end=$((SECONDS + 90))
    until "$@" >/dev/null 2>&1; do
        [ $SECONDS -lt $end ] || { "$@"; return; }
        sleep 0.2
    done
}

# Each systemd needs a control group of its own, and there may be none on this machine to hand them out.
hierarchies=$(awk '$3 == "cgroup2" || $4 ~ /name=systemd/ { print $2 }' /proc/mounts)
machines=()
boot() { # MACHINE
    (
        for hierarchy in $hierarchies; do
            mkdir -p "$hierarchy/regrow-try-$$/n$1-$SECONDS" && echo $BASHPID >"$_/cgroup.procs"
        done
        exec systemd-nspawn --quiet --directory "n$1" --boot --network-namespace-path="/run/netns/n$1" --register=no \
            --keep-unit --link-journal=no --machine="regrow-try-$$-$1"
    ) </dev/null >>boot.log 2>&1 &
    machines[$1]=$!
    until_ok on "$1" true
}
power_off() { # MACHINE
    pkill -KILL -P "${machines[$1]}" || true
    wait "${machines[$1]}" || true
    unset "machines[$1]"
}
finish() {
    local status=$?
    touch enough
    for machine in "${!machines[@]}"; do
        [ $status = 0 ] || on "$machine" journalctl --no-pager -u regrow -n 20 || true
        power_off "$machine"
    done
    for hierarchy in $hierarchies; do find "$hierarchy/regrow-try-$$" -depth -type d -delete || true; done
}
trap 'echo "FAILED: line $LINENO: $BASH_COMMAND" >&2' ERR
trap finish EXIT

say "three machines"
ssh-keygen -q -t ed25519 -N '' -C try -f key
echo "10.77.0.* $(<"$folder/base/etc/ssh/ssh_host_ed25519_key.pub")" >known_hosts
printf 'IdentityFile %s\nUserKnownHostsFile %s\nBatchMode yes\n' "$PWD/key" "$PWD/known_hosts" >ssh_config
ip link add switch up type bridge
ip address add 10.77.0.100/24 dev switch
for machine in 1 2 3; do
    cp -a --reflink=auto "$folder/base" n$machine
    echo n$machine >n$machine/etc/hostname
    install -D -m 600 key.pub n$machine/root/.ssh/authorized_keys
    ip netns add n$machine
    ip link add v$machine up master switch type veth peer name eth0 netns n$machine
    ip -n n$machine address add 10.77.0.$machine/24 dev eth0
    for link in lo eth0; do ip -n n$machine link set $link up; done
    boot $machine
    # Their packages stay in apt's cache, from where they can be installed without a network.
    on $machine dpkg --purge haproxy etcd-server >>boot.log 2>&1
done

say "one command, with the package"
before=$SECONDS
regrow node add root@10.77.0.{1,2,3} --yes --ssh-config ssh_config --package "$(package 1.0.0)"
say "it took $((SECONDS - before)) s, with installing Regrow, etcd and HAProxy"
for machine in 1 2 3; do
    on $machine 'dpkg -s regrow etcd-server haproxy >/dev/null && systemctl is-enabled regrow && ! systemctl is-active etcd haproxy'
done
on 1 'cd /srv && cat >regrow.yaml && regrow apply --wait 1m' <<'END'
cluster: shop
groups:
  web: {size: 3, command: [sleep, infinity]}
  front: {placement: {per_node: 1}, command: [python3, -m, http.server, "8080"]}
END

say "upgrade under load"
pids() { regrow status | grep -o 'pid [0-9]*'; }
request() { curl -fsS --fail-early --head "http://10.77.0.[1-3]:8080/" >/dev/null; }
until_ok request
before=$(pids)
(for _ in $(seq 6000); do [ -e enough ] || { request; sleep 0.05; }; done) &
load=$!
regrow node upgrade --yes --package "$(package 1.0.1)"
touch enough
wait $load
[ "$(pids)" = "$before" ]
for machine in 1 2 3; do on $machine dpkg-query -W regrow | grep -F 1.0.1; done

has_nodes() { regrow status | grep "^shop  healthy  $1 nodes"; }
for machine in 1 2 3; do
    say "n$machine loses its power, and returns"
    power_off $machine
    until_ok has_nodes 2
    regrow kv put lost n$machine
    boot $machine
    until_ok has_nodes 3
    until_ok on $machine 'regrow store status | grep "one member may fail"'
done

say "a node is removed, and returns without the package"
regrow node remove n1
on 1 DEBIAN_FRONTEND=noninteractive dpkg --purge regrow
regrow node add root@10.77.0.1 --yes --ssh-config ssh_config
on 1 'systemctl cat regrow | grep ^ExecStart=/usr/local/bin/regrow'
regrow node upgrade --yes --package "$(package 1.0.1)"
on 1 'systemctl cat regrow | grep ^ExecStart=/usr/bin/regrow'
power_off 1
boot 1
until_ok on 1 regrow node ls
