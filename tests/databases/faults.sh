#!/bin/bash
# Machines with disks of their own, and what can happen to them.
# shellcheck source=tests/databases/lib.sh
. "$REPOSITORY/tests/databases/lib.sh"

switch_on() { # HOST: starts the machine, and its agent if it has one
    local namespace=HOST$1 disk=$TOP/m$1
    if [ ! -e "$disk.img" ]; then
        mkdir "$disk"
        mkfs.ext4 -q "$disk.img" 5G
    fi
    plug "$1"
    # shellcheck disable=SC2016 # the machine's first process expands it
    nsenter "--net=/run/netns/${!namespace}" unshare --uts --pid --fork --kill-child --mount-proc \
        bash -c 'mount -o loop "$2.img" "$2" && bash "$@"; while sleep 600; do :; done' - "$REPOSITORY/tests/cluster/boot.sh" "$disk" "n$1" &
    echo $! >"$disk.pid"
    soon inside "$1" true
    # shellcheck disable=SC2016 # the machine expands it
    inside "$1" '[ ! -e /etc/regrow/agent.yaml ] || PATH=$PATH:/usr/sbin setsid -f regrow agent --data /var/lib/regrow \
        --config /etc/regrow/agent.yaml </dev/null &>>/var/lib/regrow/agent.log'
}

cut_power() { # HOST…: their disks lose all that was not synced
    local host
    for host in "$@"; do unplug "$host"; done
    for host in "$@"; do
        # EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH.
        python3 -c 'import fcntl, os, struct, sys; fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587D, struct.pack("I", 2))' \
            "/proc/$(<"$TOP/m$host.pid")/root$TOP/m$host"
        stop KILL "$TOP/m$host"
    done
    for host in "$@"; do soon is '' losetup --associated "$TOP/m$host.img"; done
}

drop_sent() { on "$1" iptables -t raw -I OUTPUT -o eth0 -j DROP; } # HOST
drop_received() { on "$1" iptables -t raw -I PREROUTING -i eth0 -j DROP; }

fill_disk() { # HOST
    # shellcheck disable=SC2016 # the machine expands it
    inside "$1" 'for size in 1G 100M 10M 1M 4K; do while fallocate -l $size /srv/filler$((++count)); do :; done; done 2>/dev/null; true'
}
free_disk() { inside "$1" 'rm /srv/filler*'; }
