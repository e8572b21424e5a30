#!/bin/bash
# The part of shares.sh that runs in the VM. The app `hog` exhausts one resource after another, while `shop` serves requests.
# shellcheck source=tests/support/lib.sh disable=SC2119
. "$REPOSITORY/tests/support/lib.sh"
grep -q systemd.unit=test.service /proc/cmdline || { echo "this script exhausts its machine: run shares.sh" >&2 && exit 2; }
trap '[ $? = 0 ] || diagnose || true' EXIT
export REGROW_DATA=/var/lib/regrow
CGROUPS=/sys/fs/cgroup/system.slice/regrow.service/instances
HOG=$CGROUPS/app.hog SHOP=$CGROUPS/app.shop

diagnose() {
    grep -s . {"$HOG","$SHOP"}/{memory,pids}.{max,peak,events}
    dmesg | grep -E 'oom-kill|Killed process|fork rejected'
    sort responses | uniq -c
    journalctl --unit regrow --lines 40 --output cat
}

phase() { echo "--- $1 (at $SECONDS s)"; }
patiently() { soon "$@" &>/dev/null || soon "$@" &>/dev/null || soon "$@"; }
holds() { (($1)) || { echo "not true: $1" && return 1; }; }
counter() { awk -v key="$2" '$1 == key { print $2 }' "$1"; } # FILE KEY
role_pid() { pgrep --oldest --full "^($1 ready|perl app.pl $1)"; }
memory_kills() { all_events | grep -c 'leak.*(out of memory)'; }
get() { curl -fsSm 30 http://127.0.0.1/; }

survivors() { # The pids of the agent, of HAProxy's master and current worker, and of `shop`
    systemctl show --property MainPID --value regrow && pgrep --oldest haproxy && pgrep --newest haproxy &&
        role_pid web && role_pid database && role_pid work
}

trigger() { # ROLE: sets `triggered` to its pid
    patiently pgrep --full "^$1 ready"
    triggered=$(role_pid "$1")
    kill -USR1 "$triggered"
}

leak_until_killed() {
    trigger leak
    patiently test ! -e "/proc/$triggered"
}

start_load() {
    perl "$REPOSITORY/tests/isolation/shares_load.pl" >responses &
    load=$!
    more_requests 1
}

more_requests() { # COUNT: waits for them. It starts no process, because the machine may have none left.
    local lines wanted
    mapfile lines <responses
    wanted=$((${#lines[@]} + $1))
    while ((${#lines[@]} < wanted)); do
        read -rt 0.5 <>idle || true
        mapfile lines <responses
    done
}

end_load() { # Fails if a request has failed, or if a process outside `hog` was replaced.
    kill "$load"
    wait "$load"
    sort responses | uniq -c
    is 200 sort -u responses
    is "$survivors_before" survivors
    : >responses
}

phase "the agent and two apps start"
mkfifo idle
: >responses
modprobe overlay
# Forks are slow under emulation. With this limit, they also run out long before memory does.
sysctl -q kernel.threads-max=2000
install -Dm 644 -t /etc/regrow "$REPOSITORY/packaging/agent.yaml"
install -m 644 -t /etc/systemd/system "$REPOSITORY/packaging/regrow.service"
regrow secret new-key /etc/regrow/master.key
systemctl start regrow
patiently regrow node ls

for app in shop hog; do install -Dm 644 "$REPOSITORY/tests/isolation/shares_app.pl" $app/app.pl; done
cat >shop/regrow.yaml <<'END'
app: shop
sandbox: true
groups:
  web:
    command: [perl, app.pl, web]
    update: {health_within: 3m}
    environment: {DATABASE: "${service.db}"}
    check: {http: /, interval: 10s, timeout: 10s}
  db:
    command: [perl, app.pl, database, "1024"]
    update: {health_within: 3m}
    check: {tcp: true, interval: 10s, timeout: 10s}
    data: [data]
  work: {command: [perl, app.pl, work, "1"], update: {health_within: 3m}}
routes:
  web: {domain: "*", service: web, https: off}
END
cat >hog/regrow.yaml <<'END'
app: hog
sandbox: true
groups:
  leak: {command: [perl, app.pl, leak], update: {health_within: 3m}}
  # With one user for the whole app, RLIMIT_NPROC would refuse a fork before the cgroup does.
  forks: {command: [perl, app.pl, forks], user: nobody, update: {health_within: 3m}}
  spin: {command: [perl, app.pl, spin, "32"], update: {health_within: 3m}}
END
for app in shop hog; do regrow deploy -C $app; done
patiently is 64 get
survivors_before=$(survivors)

phase "instances and shells are in their app's cgroup"
has '/instances/app\.shop/[^/]*web-0-[0-9]+$' cat "/proc/$(role_pid web)/cgroup"
regrow shell --app hog leak -- sleep 7001 &
patiently pgrep --full '^sleep 7001'
shell=$(pgrep --full '^sleep 7001')
has '/instances/app\.hog/commands$' cat "/proc/$shell/cgroup"
kill "$shell"
wait $! || true
is 500 cat "/proc/$(role_pid web)/oom_score_adj"
is 100 cat "/proc/$(role_pid database)/oom_score_adj"
has 'Max open files +65536 ' cat "/proc/$(role_pid web)/limits"
is 500 cat $HOG/pids.max
percent=$(($(<$HOG/memory.max) * 100 / 1024 / $(counter /proc/meminfo MemTotal:)))
holds "74 <= $percent && $percent <= 75"

phase "a memory leak reaches the app's limit"
start_load
leak_until_killed
more_requests 100
end_load
holds "$(counter $HOG/memory.events.local oom) > 0"

phase "runaway forks"
start_load
trigger forks
patiently grep '^max [1-9]' $HOG/pids.events
more_requests 100
is 500 cat $HOG/pids.peak
kill -USR2 "$triggered"
patiently exits 1 pgrep --parent "$triggered"
end_load

phase "32 busy loops get as much CPU time as the neighbour with one"
start_load
trigger spin
trigger work
patiently is 32 pgrep --count --parent "$(role_pid spin)"
patiently pgrep --parent "$(role_pid work)"
hog_before=$(counter $HOG/cpu.stat usage_usec) shop_before=$(counter $SHOP/cpu.stat usage_usec)
more_requests 100
hog_used=$(($(counter $HOG/cpu.stat usage_usec) - hog_before)) shop_used=$(($(counter $SHOP/cpu.stat usage_usec) - shop_before))
kill -USR2 "$(role_pid spin)" "$(role_pid work)"
end_load
percent=$((100 * hog_used / (hog_used + shop_used)))
echo "hog got $percent% of the apps' CPU time"
holds "40 <= $percent && $percent <= 60"

phase "a memory leak fills the machine, whose largest process is the neighbour's database"
# Requests can time out here: the kernel evicts the code of all programs before it kills a process. So this checks only its choice.
kill -USR1 "$(role_pid database)"
patiently is 1024 get
leak_until_killed
patiently is 1024 get
is "$survivors_before" survivors
dmesg | grep 'global_oom,task_memcg=[^,]*/app\.hog'

phase "the cgroup is removed with its app"
regrow app rm hog --yes
patiently test ! -e $HOG
is 1024 get
is "$survivors_before" survivors

phase "both kills have an event with their reason"
all_events | grep leak-0
is 2 memory_kills
