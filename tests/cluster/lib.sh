#!/bin/bash
# Nodes with keys. The store starts on n1, which also has the authority.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"

keys() { # HOST FLAG…
    if [ "$1" = 1 ]; then
        regrow init --node n1 --address 10.77.0.1 "${@:2}"
    else
        mkdir -p "n$1"
        regrow key node "n$1" --address "10.77.0.$1" --out "n$1/keys" "${@:2}"
    fi >/dev/null 2>&1
}

node() { # HOST FLAG…: starts its agent. STORE is the address of the store.
    local store=(--store "${STORE:-https://10.77.0.1:2379}")
    [ "$1" != 1 ] || store=(--etcd 0.0.0.0:2379)
    agent "$1" --address "10.77.0.$1" --http 0.0.0.0:8500 --gossip 0.0.0.0:7946 "${store[@]}" "${@:2}"
}

at() { # HOST WORD…: a command of regrow there
    on "$1" regrow --data "n$1" "${@:2}"
}

kill_all() { # HOST: its processes, except this script. Again and again, because they may be starting others.
    local namespace=HOST$1 pid is_done=''
    until [ "$is_done" ]; do
        is_done=yes
        for pid in $(ip netns pids "${!namespace}"); do
            if [ "$pid" != $$ ] && kill -KILL "$pid" 2>/dev/null; then is_done=''; fi
        done
    done
}

power_off() { # HOST
    kill_all "$1"
    wait "$(<"n$1.pid")" || true
}

serial() { # HOST
    openssl x509 -in "n$1/keys/node.pem" -noout -serial
}

pids() { # HOST PROGRAM: its processes there
    local namespace=HOST$1 pid
    for pid in $(ip netns pids "${!namespace}"); do
        if [ "$(cat "/proc/$pid/comm" 2>/dev/null)" = "$2" ]; then echo "$pid"; fi
    done
}

count() { # HOST PROGRAM
    pids "$@" | wc -l
}
