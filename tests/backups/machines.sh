#!/bin/bash
# The machines of `cluster/machines.sh`, each with its own processes, so that destroying one also ends its containers.
if [ $$ != 1 ]; then
    # From the mounts of the test, because those of `ip netns exec` have no control groups.
    exec nsenter --mount --target $PPID env -C "$PWD" unshare --pid --fork --kill-child --mount-proc bash "$0"
fi
# shellcheck source=tests/cluster/machines.sh
. "$REPOSITORY/tests/cluster/machines.sh"

rent() { # HOST…: new machines
    local host namespace
    for host in "$@"; do
        namespace=HOST$host
        # shellcheck disable=SC2016 # the machine's first process expands it
        nsenter "--net=/run/netns/${!namespace}" unshare --uts --pid --fork --kill-child --mount-proc \
            bash -c 'bash "$@"; while sleep 600; do :; done' - "$REPOSITORY/tests/cluster/boot.sh" "$PWD/m$host" "n$host" &
        echo $! >"m$host.pid"
        soon inside "$host" true
    done
}

start_docker() { # HOST…: the socket is in the machine's own /run
    local host
    for host in "$@"; do
        # shellcheck disable=SC2016 # the machine expands it
        inside "$host" 'echo {} >/run/daemon.json
            PATH=$PATH:/usr/sbin setsid dockerd --config-file /run/daemon.json -H unix:///run/docker.sock &>/var/lib/dockerd.log &'
    done
    for host in "$@"; do soon inside "$host" docker -H unix:///run/docker.sock version; done
}

destroy() { # HOST…
    local host
    for host in "$@"; do stop KILL "m$host"; done
    for host in "$@"; do
        soon is '' on "$host" ss -Hltn
        soon rm -rf "m$host"
    done
}

with_restic() { # HOST…: new machines that have restic
    local host
    rent "$@"
    for host in "$@"; do install -D "$(command -v restic)" "m$host/usr/local/bin/restic"; done
}

note() { regrow shell --app "$1" web -- sh -c "$2" 2>/dev/null; } # APP COMMAND
