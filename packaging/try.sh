#!/bin/bash
# Installs, upgrades and removes the packages as people do, in a clean Debian with systemd as its first process.
# Usage: sudo packaging/try.sh [PROGRAM]     PROGRAM: target/debug/regrow by default
# Needs debootstrap, systemd-container and what packaging/build.sh needs. TRY_FOLDER: where the Debian is kept.
# OLD names an earlier program: its agent, set up by hand, is then replaced by the package first.
set -euo pipefail
program=$(realpath "${1:-target/debug/regrow}")
cd "$(dirname "$0")/.."
folder=${TRY_FOLDER:-target/package/try}
mkdir -p "$folder"
folder=$(realpath "$folder")
tree=$folder/tree
started=$SECONDS

say() { printf '\n[%3d s] %s\n' $((SECONDS - started)) "$*"; }
fail() {
    echo "FAILED: $*" >&2
    inside journalctl --no-pager -u regrow -n 60 >&2 || true
    exit 1
}

[ "$(id -u)" = 0 ] || { echo "try.sh: needs root" >&2; exit 1; }
for needed in debootstrap systemd-nspawn rpmbuild dpkg-deb; do
    command -v $needed >/dev/null || { echo "try.sh: $needed is missing: run make install-test" >&2; exit 1; }
done

# The Debian is made once, and each run uses a copy.
packages=systemd,systemd-sysv,dbus,haproxy,python3,curl,procps,wrk,rpm,man-db,openssh-server,etcd-server
if ! grep -qsx $packages "$folder/base.done"; then
    say "making a Debian in $folder/base"
    rm -rf "$folder/base"
    debootstrap --variant=minbase --include=$packages \
        bookworm "$folder/base" >"$folder/debootstrap.log" || { tail "$folder/debootstrap.log" >&2; exit 1; }
    systemctl --quiet --root "$folder/base" disable etcd
    echo $packages >"$folder/base.done"
fi
rm -rf "$tree"
cp -a --reflink=auto "$folder/base" "$tree"

say "two versions of the packages"
for version in 1.0.0 1.0.1; do
    VERSION=$version COMPRESSION=fast packaging/build.sh "$program" "$tree/packages"
done

first=""
nspawn=""
# Its network has only a loopback.
boot() {
    systemd-nspawn --quiet --directory "$tree" --boot --private-network --register=no --keep-unit --link-journal=no \
        --machine="regrow-try-$$" </dev/null >>"$folder/boot.log" 2>&1 &
    nspawn=$!
    until_ok has_booted
}
# To systemd this signal is `poweroff`.
shut_down() {
    [ -z "$first" ] || kill -s RTMIN+4 "$first" 2>/dev/null || true
    wait $nspawn || true
    first=""
}
trap shut_down EXIT
inside() {
    nsenter --target "$first" --all -- env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LANG=C.UTF-8 \
        DEBIAN_FRONTEND=noninteractive "$@"
}
# Until a command succeeds, for a minute at most.
until_ok() {
    for _ in $(seq 600); do
        if "$@" >/dev/null 2>&1; then return; fi
        sleep 0.1
    done
    fail "not within a minute: $*"
}
has_booted() {
    first=$(pgrep -P $nspawn | head -n 1) && [ -n "$first" ] && inside systemctl is-system-running | grep -qE 'running|degraded'
}
boot
say "Debian $(cat "$tree/etc/debian_version"), $(inside systemctl --version | head -n 1)"

regrow() { inside sh -c 'cd /srv && exec regrow "$@"' regrow "$@"; }
# Name, pid and number of restarts of every instance.
instances() {
    regrow status --json | python3 -c 'import json, sys
for group in json.load(sys.stdin)["groups"]:
    for one in group["instances"]: print(one["id"], one["pid"])'
}
agent() { inside systemctl show -P MainPID regrow; }
is() { [ "$(inside systemctl "is-$1" regrow || true)" = "$2" ] || fail "the service should be $2"; }
install() { inside apt-get install -q -y --allow-downgrades "/packages/regrow_$1_$(dpkg --print-architecture).deb"; }
has_same_instances() {
    regrow status --wait 1m
    [ "$(instances)" = "$1" ] || fail "instances changed: $1, then $(instances)"
    echo "same instances: $(echo "$1" | xargs)"
}
# Name, exit code and signal of every instance that has ended.
ended() {
    python3 -c 'import json, sys
for path in sys.argv[1:]:
    exit = json.load(open(path))["exit"]
    print(path.split("/")[-2], exit["code"], exit["signal"])' "$tree"/var/lib/regrow/instances/*/exit.json
}
all_ended_cleanly() {
    local exits
    exits=$(ended)
    ! grep -v ' 0 None$' <<<"$exits" || fail "instances did not end by themselves"
}
nothing_runs() { ! inside pgrep -af 'server.py|-db .*haproxy.cfg|shim hold' || fail "instances still run"; }

if [ -n "${OLD:-}" ]; then
    say "an agent that was set up by hand is replaced, as docs/guide/install.md says"
    cp "$OLD" "$tree/usr/local/bin/regrow"
    printf '[Service]\nExecStart=/usr/local/bin/regrow agent --data /var/lib/regrow\nKillMode=process\n[Install]\nWantedBy=multi-user.target\n' \
        >"$tree/etc/systemd/system/regrow.service"
    cp -rL examples/template "$tree/srv/old"
    inside systemctl enable --now regrow
    until_ok inside /usr/local/bin/regrow status
    inside sh -c 'cd /srv/old && /usr/local/bin/regrow apply --wait 1m && /usr/local/bin/regrow status'
    before=$(instances)
    inside systemctl disable --now regrow
    inside rm /etc/systemd/system/regrow.service /usr/local/bin/regrow
    install 1.0.0
    has_same_instances "$before"
    inside sh -c 'cd /srv/old && regrow plan'
    inside apt-get purge -q -y regrow
    inside rm -r /var/lib/regrow
fi

say "install while another program has a port of the agent"
inside python3 -m http.server --bind 127.0.0.1 8500 >/dev/null 2>&1 &
until_ok inside curl -s http://127.0.0.1:8500/
install 1.0.0
inside journalctl -u regrow --no-pager | grep -m 1 'cannot bind' || fail "the journal does not say why the agent is not there"
inside pkill -f 'http.server --bind'
until_ok inside systemctl --quiet is-active regrow
is active active
is enabled enabled
[ "$(inside systemctl show -P StatusText regrow)" = Serving ] || fail "the agent has not told systemd that it serves"
[ "$(inside stat -c %a /var/lib/regrow /etc/regrow/agent.yaml | xargs)" = "700 640" ] || fail "others can read the data"
inside man --where regrow-apply

say "run the example"
inside sh -c 'cd /srv && regrow example shop'
inside sh -c 'cd /srv/shop && regrow apply --wait 1m && regrow status && curl -sS http://127.0.0.1:8080/'
before=$(instances)

say "upgrade under load"
inside wrk -t 1 -c 8 -d 10m http://127.0.0.1:8080/ >"$folder/wrk.log" 2>&1 &
load=$!
until_ok inside pgrep -x wrk
old=$(agent)
install 1.0.1
is active active
[ "$(agent)" != "$old" ] || fail "the agent was not restarted"
has_same_instances "$before"
inside pkill -INT -x wrk
wait $load || true
cat "$folder/wrk.log"
grep -q '^ *[1-9][0-9]* requests in' "$folder/wrk.log" || fail "there was no load"
! grep -E 'Socket errors|Non-2xx' "$folder/wrk.log" || fail "requests failed during the upgrade"

say "an agent that somebody ends is started again, and instances keep running"
for signal in TERM KILL; do
    old=$(agent)
    inside kill -s $signal "$old"
    is_another() { [ "$(agent)" != "$old" ] && inside systemctl --quiet is-active regrow; }
    until_ok is_another
done
has_same_instances "$before"

say "after regrow down, nothing comes back until the service starts, not even by an upgrade"
regrow down
is_down() { [ "$(inside systemctl is-active regrow)" = inactive ]; }
until_ok is_down
sleep 3 # longer than RestartSec
is active inactive
nothing_runs
install 1.0.0
is active inactive
inside systemctl start regrow
regrow status --wait 1m

say "a reboot lets instances end by themselves, and starts them again"
shut_down
ended
all_ended_cleanly
boot
regrow status --wait 1m

say "remove: all stops, and data and settings stay"
inside sh -c 'echo "drain: 20s" >>/etc/regrow/agent.yaml'
inside apt-get remove -q -y regrow
nothing_runs
inside test -d /var/lib/regrow/store -a -f /etc/regrow/agent.yaml -a ! -e /usr/bin/regrow || fail "they did not stay"

say "install again: it goes on"
install 1.0.0
regrow status --wait 1m
inside grep -q 'drain: 20s' /etc/regrow/agent.yaml

say "remove while the agent is stopped"
inside systemctl stop regrow
inside pgrep -f server.py >/dev/null || fail "systemctl stop should leave instances running"
inside apt-get remove -q -y regrow
nothing_runs
all_ended_cleanly

say "purge without an answer keeps the data; with a yes it removes all"
inside apt-get purge -q -y regrow
inside test -d /var/lib/regrow/store -a ! -e /etc/regrow || fail "data should stay, and settings go"
install 1.0.1
echo 'regrow regrow/remove-data boolean true' | inside debconf-set-selections
inside apt-get purge -q -y regrow
inside test ! -e /var/lib/regrow || fail "the data is still there"
nothing_runs

say "the .rpm: install, upgrade, remove"
package() { inside rpm --force-debian --nodeps "$1" "/packages/regrow-$2-1.$(uname -m).rpm"; }
package -i 1.0.0
is active inactive
inside systemctl enable --now regrow
inside sh -c 'cd /srv/shop && regrow apply --wait 1m'
before=$(instances)
old=$(agent)
package -U 1.0.1
[ "$(agent)" != "$old" ] || fail "the agent was not restarted"
has_same_instances "$before"
inside rpm --force-debian -e regrow
nothing_runs
inside test -d /var/lib/regrow/store -a ! -e /usr/bin/regrow || fail "the data should stay"

say "the .tar.gz, as docs/guide/install.md says"
inside sh -c 'tar -C /usr/local -xzf /packages/regrow-1.0.1-*.tar.gz'
inside install -D -m 640 /usr/local/share/doc/regrow/agent.yaml /etc/regrow/agent.yaml
inside systemctl daemon-reload
inside systemctl enable --now regrow
regrow status --wait 1m
regrow down

shut_down
packaging/try-cluster.sh "$program" "$folder"

say "all went well"
