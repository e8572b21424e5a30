#!/bin/bash
# Machines with little memory: each gets a control group of version 1 or 2.
if [ -d /sys/fs/cgroup/memory ]; then
    GROUPS_FOLDER=/sys/fs/cgroup/memory$(sed -n 's/^[0-9]*:memory://p' /proc/self/cgroup)
    LIMIT_FILE=memory.limit_in_bytes KILLS_FILE=agent/memory.oom_control USED='total_rss|total_shmem'
else
    GROUPS_FOLDER=/sys/fs/cgroup
    LIMIT_FILE=memory.max KILLS_FILE=memory.events USED='anon|shmem'
fi
trap '[ $? = 0 ] || show_cluster; remove_groups' EXIT

group_of() { echo "$GROUPS_FOLDER/$HOST1-$1"; } # HOST

limit_memory() { # HOST MIB: of all that its sshd starts from now on
    local group
    group=$(group_of "$1")
    # An agent makes the groups of its instances beside its own.
    mkdir -p "$group/agent"
    echo $(($2 << 20)) >"$group/$LIMIT_FILE"
    inside "$1" "cat $TOP/m$1/sshd.pid >$group/agent/cgroup.procs"
}

memory_kills() { awk '$1 == "oom_kill" {print $2}' "$(group_of "$1")/$KILLS_FILE"; } # HOST
used_mib() { awk -v used="^($USED)$" '$1 ~ used {sum += $2} END {print int(sum / 2^20)}' "$(group_of "$1")/memory.stat"; } # HOST

remove_groups() {
    local pid_file
    for pid_file in "$TOP"/m?.pid; do kill -KILL "$(<"$pid_file")"; done
    soon find "$GROUPS_FOLDER" -depth -path "$(group_of '*')" -type d -delete
}
