#!/bin/bash
# Debian servers that boot systemd in containers, with their files in m2, m3 … The script is the laptop, and its host 1 has their
# mirror of packages and the release. These kernels may lack WireGuard, so the servers have wireguard-go.
# A script reads tests/backups/machines.sh first.
TOP=$PWD
WEB=http://10.77.0.1:8001
# Each systemd needs a control group of its own.
CGROUPS=$(awk -v own="regrow-test-$HOST1" '$3 == "cgroup2" || $4 ~ /name=systemd/ { print $2 "/" own }' /proc/mounts)
trap end_servers EXIT

end_servers() {
    local status=$? file cgroup
    cd "$TOP" || return
    for file in m?.pid; do
        [ $status = 0 ] || inside "${file:1:1}" journalctl --no-pager -o cat -u regrow -n 20 || true
        cut_power "${file:1:1}"
    done
    [ $status = 0 ] || tail -n 10 boot.log
    for cgroup in $CGROUPS; do soon find "$cgroup" -depth -type d -delete; done
}

serve_web() { # the folder `web` at $WEB: packages of Debian in debian-12 and debian-13, and those without etcd and HAProxy in few-…
    local version
    for version in 12 13; do
        mkdir -p web/{debian,few}-$version
        ln -s "$INSTALLED/debian-$version"/var/cache/apt/archives/*.deb web/debian-$version
        cp -d web/debian-$version/*.deb web/few-$version
        rm web/few-$version/{etcd,haproxy}*
    done
    for folder in web/*-1?; do (cd "$folder" && dpkg-scanpackages . >Packages 2>/dev/null); done
    start 1 web python3 -m http.server --directory web 8001
    soon curl -fs $WEB/
}

make_release() { # of the program under test, at $WEB/release
    COMPRESSION=fast "$REPOSITORY/packaging/build.sh" bin/regrow web/release >/dev/null
    cp "$INSTALLED"/programs/*.tar.gz web/release
    RELEASE_URL=$WEB/release "$REPOSITORY/packaging/seal.sh" web/release
}

rent_server() { # HOST MIRROR: a new one, such as from debian-13. Its ufw admits only ssh.
    local disk=$TOP/m$1
    mkdir "$disk"{,.upper,.work,.lib}
    mount -t overlay overlay -o "lowerdir=$INSTALLED/debian-${2#*-},upperdir=$disk.upper,workdir=$disk.work" "$disk"
    # Builds write to overlays of their own in the agent's folder, and those cannot lie on an overlay.
    cp -a "$disk/var/lib/." "$disk.lib"
    mount --bind "$disk.lib" "$disk/var/lib"
    echo "n$1" >"$disk/etc/hostname"
    printf '127.0.0.1 localhost\n127.0.1.1 n%s\n' "$1" >"$disk/etc/hosts"
    rm -f "$disk"/etc/{resolv.conf,machine-id} "$disk"/etc/ssh/ssh_host_* "$disk"/var/cache/apt/archives/*.deb
    touch "$disk/etc/machine-id"
    install -m 600 "$TOP/host" "$disk/etc/ssh/ssh_host_ed25519_key"
    install -D -m 600 "$TOP/user.pub" "$disk/root/.ssh/authorized_keys"
    echo "deb [trusted=yes] $WEB/$2 ./" >"$disk/etc/apt/sources.list"
    switch_on "$1"
    inside "$1" '{ apt-get -q update && apt-get install -qy --no-install-recommends wireguard-go && rm -r /var/lib/apt/lists/* &&
        ufw allow 22/tcp && ufw --force enable; } &>/root/setup.log || { cat /root/setup.log && false; }'
}

switch_on() { # HOST
    local shared=() boot=n$1-$SECONDS
    (
        for cgroup in $CGROUPS; do
            mkdir -p "$cgroup/$boot"
            echo $BASHPID >"$cgroup/$boot/cgroup.procs"
        done
        # The cluster's spec names this file of the laptop.
        [ ! -e "$TOP/pebble.pem" ] || shared=("--bind-ro=$TOP/pebble.pem")
        # The sandboxes of apps need all that root has on a real server.
        export SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 SYSTEMD_SECCOMP=0 SYSTEMD_NSPAWN_API_VFS_WRITABLE=network
        exec systemd-nspawn --quiet --directory "$TOP/m$1" --boot "--network-namespace-path=$(network_of "$1")" --capability=all \
            --register=no --keep-unit --link-journal=no --resolv-conf=off --machine="$HOST1-$1" "${shared[@]}"
    ) </dev/null >>"$TOP/boot.log" 2>&1 &
    echo $! >"$TOP/m$1.pid"
    soon inside "$1" true
}

cut_power() { # HOST
    pkill -KILL -P "$(<"$TOP/m$1.pid")" || true
    wait "$(<"$TOP/m$1.pid")" || true
}

reboot_server() { # HOST. Its network namespace lives on, so this empties what a kernel forgets.
    inside "$1" systemctl poweroff || true
    wait "$(<"$TOP/m$1.pid")" || true
    in_network_of "$1" nft flush ruleset
    in_network_of "$1" ip address flush dev lo
    in_network_of "$1" ip -batch - <<<$'link set lo down\nlink set lo up'
    switch_on "$1"
}

open_ports() { # FROM_HOST TO_HOST: those of the server's TCP listeners that the other host reaches
    local port ports
    ports=$(in_network_of "$2" ss -Hltn | awk '{ sub(".*:", "", $4); print $4 }' | sort -u)
    for port in $ports; do
        { on "$1" timeout 3 bash -c ": </dev/tcp/10.77.0.$2/$port" 2>/dev/null && echo "$port"; } &
    done | sort -n | xargs
}
