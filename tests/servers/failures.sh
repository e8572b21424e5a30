#!/bin/bash
# A system without etcd, a closed port, a taken port, a damaged download and a failed package are each named, and the same command then
# finishes. An etcd that is too old for the store is refused, and a kernel without needed modules is named.
# `node upgrade` updates the programs that came with the release.
# shellcheck source=tests/backups/machines.sh
. "$REPOSITORY/tests/backups/machines.sh"
# shellcheck source=tests/servers/servers.sh
. "$REPOSITORY/tests/servers/servers.sh"

fails_with() { # CODE PATTERN: for `create`. It prints the seconds until the pattern was on the screen.
    local started=$SECONDS
    exits "$1" "${create[@]}" &>failure.log &
    soon grep -E "$2" failure.log
    echo "named after $((SECONDS - started)) s: $2"
    wait $! || { cat failure.log && false; }
}
has_regrow() { find m2 m3 m4 -xdev -name '*regrow*' | cut -d / -f 1 | sort -u | xargs; }

serve_web
make_release
rent_server 2 debian-12
rent_server 3 debian-13
rent_server 4 few-13
create=(regrow cluster create root@10.77.0.{2,3,4} --yes)
# As at a first boot, another program holds the lock of apt's lists for a while.
inside 3 "systemd-run python3 -c 'import fcntl, time; lock = open(\"/var/lib/apt/lists/lock\", \"w\"); fcntl.lockf(lock, fcntl.LOCK_EX); time.sleep(6)'"
lacks 'Warning|n3 .*of the release' "${create[@]}" --dry-run --release $WEB/release
has '0.4: its system has no package of etcd, .*no package of haproxy.*--release' exits 3 "${create[@]}" --dry-run
has 'SHA256SUMS.*404.*--release names' exits 1 "${create[@]}" --release $WEB/moved
export REGROW_RELEASE=$WEB/release

echo '--- a damaged download'
archive=$(echo web/release/haproxy-*)
cp "$archive" whole
truncate -s -1 "$archive"
fails_with 1 'cannot use haproxy-.* it is damaged'
is '' has_regrow
lacks Regrow inside 2 ufw status
mv whole "$archive"

echo "--- a port that the provider's firewall closes"
on 3 iptables -t raw -A PREROUTING -p tcp --dport 2390 -j DROP
fails_with 3 'n3 .* cannot be reached from n2, n4 at 2390/tcp$'
is '' has_regrow
on 3 iptables -t raw -F

echo '--- a taken port, and a failed package'
inside 4 systemd-run --unit squatter python3 -m http.server 2379
soon has 2379 inside 4 ss -Hltn
mv web/debian-13/haproxy_*.deb .
fails_with 3 'Left out: .*0.4: port 2379 .* is taken'
has 'n3: failed: cannot install the package haproxy: E: Failed to fetch .* 404' cat failure.log
has 'n2: ready' cat failure.log
inside 4 systemctl stop squatter
# Another package is half configured, so each run of apt fails.
inside 4 'mkdir -p broken/DEBIAN && cd broken/DEBIAN && printf "#!/bin/sh\nexit 1\n" | install /dev/stdin postinst &&
    printf "Package: broken\nVersion: 1\nArchitecture: all\n" >control && cd && dpkg-deb -b broken && ! dpkg -i broken.deb'
fails_with 1 'n3: failed: cannot install the package haproxy'
has 'n4: ready' cat failure.log
mv haproxy_*.deb web/debian-13
has 'has 3 nodes, and survives' "${create[@]}"

echo '--- an older etcd'
rent_server 5 debian-12
add=(regrow node add root@10.77.0.5 --yes --dry-run --release '')
has "its system has etcd 3.4, and the store's members run 3.5" exits 3 "${add[@]}" --role control
has 'joins as a worker' "${add[@]}"

echo '--- a kernel without modules'
modules=m5/usr/lib/modules/$(uname -r)
mkdir -p "$modules"
echo 'kernel/net/netfilter/xt_conntrack.ko.xz:' >"$modules/modules.dep"
lacks 'lacks the module' "${add[@]}"
echo 'kernel/net/netfilter/nf_tables.ko.xz:' >"$modules/modules.dep"
rm m5/usr/bin/wireguard-go
has 'n5: its kernel lacks the module xt_conntrack.*lacks the module wireguard' "${add[@]}"

echo '--- an update of the programs'
member() { inside "$1" pgrep -x etcd; }
is_restarted() { [ "$(member "$1" || echo "$2")" != "$2" ]; } # HOST PID
before=$(member 2)
untouched=$(member 3)
archive=$(echo web/release/etcd-*)
gunzip "$archive"
gzip -1 "${archive%.gz}"
"$REPOSITORY/packaging/seal.sh" web/release
has 'n2 also gets etcd-.*n4 also gets etcd-' regrow node upgrade --yes
soon is_restarted 2 "$before"
soon has 'one member may fail' inside 3 regrow store status
is "$untouched" member 3
lacks 'also gets' regrow node upgrade --yes
