#!/bin/bash
# Workers beside the nodes of `apps/lib.sh`. They have no master key, and none of an app's files.
# shellcheck source=tests/apps/lib.sh
. "$REPOSITORY/tests/apps/lib.sh"

worker() { # HOST FLAG…: it knows only n1
    [ -e "n$1/keys" ] || keys "$1" --worker
    mkdir -p "files$1"
    mount --bind "files$1" n1-apps
    REGROW_MASTER_KEY_FROM=$PWD/none.key agent "$1" --address "10.77.0.$1" --http 0.0.0.0:8500 \
        --control https://10.77.0.1:8500 --tag role=worker "${@:2}"
    umount n1-apps
}

control_of() { # HOST: the number of its control node
    regrow kv get "/regrow/observed/session/n$1" | grep -oP '"n\K\d+'
}

places() { # GROUP: the nodes of its healthy instances
    regrow status --json | jq -r "[.groups[] | select(.name == \"$1\").instances[] | select(.healthy).node] | sort | join(\" \")"
}

etcd_as() { # HOST PORT WORD…: asks n1 with the certificate of that host
    etcdctl --cacert n1/keys/ca.pem --cert "n$1/keys/node.pem" --key "n$1/keys/node.key" --endpoints "https://10.77.0.1:$2" "${@:3}"
}
