#!/bin/bash
# Nodes that share none of an app's files. The app is in ./shop.
# shellcheck source=tests/routes/lib.sh
. "$REPOSITORY/tests/routes/lib.sh"
export HOME=$PWD REGROW_CACHE=$PWD/cache
regrow secret new-key master.key
mkdir shop n1-apps

own_node() { # HOST: its agent sees ./filesHOST as the folder of apps
    [ -e "n$1/keys" ] || keys "$1"
    mkdir -p "files$1"
    mount --bind "files$1" n1-apps
    node "$1"
    umount n1-apps
}
mount --make-rprivate /

deploy() { regrow deploy -C shop "$@"; }
verdicts() { regrow deploy ls shop --json | jq -r "[.commits[:$1] | reverse[].verdict] | join(\" \")"; }

group_pids() { # GROUP: the ids of its processes or containers. It fails if none runs, because two empty lists would be equal.
    regrow status --json | jq -c --arg group "$1" '[.groups[] | select(.name == $group).instances[] | .container // .pid]
        | if any then . else error("no instance of \($group) runs") end'
}
# How many endpoints in rotation have each text in their file `version`.
versions() {
    regrow status --json | jq -r '.services[].endpoints[] | select(.state == "passing") | .address' |
        xargs -I{} curl -s {}/version | sort | uniq -c | xargs
}
