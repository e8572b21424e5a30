#!/bin/bash
# What the scripts share. Host N has the address 10.77.0.N. All processes end with their hosts.
set -Eeuo pipefail
shopt -s inherit_errexit
trap 'echo "failed: line $LINENO ${BASH_LINENO[*]}: $BASH_COMMAND" >&2' ERR
trap '[ $? = 0 ] || tail -n 15 ./*.log || true' EXIT
export REGROW_DATA=$PWD/n1 PYTHONDONTWRITEBYTECODE=1
unset http_proxy https_proxy HTTP_PROXY HTTPS_PROXY

on() { # HOST COMMAND…
    local namespace=HOST$1
    ip netns exec "${!namespace}" "${@:2}"
}

start() { # HOST NAME COMMAND…: in the background, with NAME.log and NAME.pid
    local namespace=HOST$1
    ip netns exec "${!namespace}" "${@:3}" >>"$2.log" 2>&1 &
    echo $! >"$2.pid"
}

stop() { # SIGNAL NAME
    kill "-$1" "$(<"$2.pid")"
    wait "$(<"$2.pid")" || true
}

agent() { # HOST FLAG…
    start "$1" "n$1" regrow agent --node "n$1" --data "n$1" "${@:2}"
    soon regrow node ls --data "n$1"
}

member() { # HOST FLAG…: an agent of a cluster whose store is on host 1
    local store=(--store http://10.77.0.1:2379 --join 10.77.0.1)
    [ "$1" != 1 ] || store=(--etcd 10.77.0.1:2379)
    agent "$1" --insecure --gossip "10.77.0.$1:7946" "${store[@]}" "${@:2}"
}

let_groups_write() { # Into the test's folder: they run as an unprivileged user
    chmod 777 .
}

is() { # TEXT COMMAND…: it succeeds, and prints exactly this
    local printed
    printed=$("${2:?a command}" "${@:3}" 2>&1) || { echo "${*:2}: exited with $?, and printed '$printed'"; return 1; }
    [ "$printed" = "$1" ] || { echo "${*:2}: printed '$printed', not '$1'"; return 1; }
}

has() { # PATTERN COMMAND…: it succeeds, and prints this
    local printed
    printed=$("${2:?a command}" "${@:3}" 2>&1) || { echo "${*:2}: exited with $?, and printed '$printed'"; return 1; }
    [[ $printed =~ $1 ]] || { echo "${*:2}: printed '$printed', without '$1'"; return 1; }
}

lacks() { # [-F] PATTERN COMMAND…: it succeeds, and prints no line with this pattern. With -F, the pattern is plain text.
    local syntax=-E printed
    if [ "$1" = -F ]; then
        syntax=-F
        shift
    fi
    printed=$("${2:?a command}" "${@:3}" 2>&1) || { echo "${*:2}: exited with $?, and printed '$printed'"; return 1; }
    # In UTF-8, `.` matches no invalid byte.
    LC_ALL=C exits 1 grep -a "$syntax" -e "$1" <<<"$printed" || { echo "${*:2}: must not print '$1'"; return 1; }
}

exits() { # CODE COMMAND…: succeeds if it has this exit code, as in `has 'no group' exits 4 regrow …`. '0|1' allows both.
    local code=0
    "${@:2}" || code=$?
    [[ $code =~ ^($1)$ ]] || { echo "${*:2}: exited with $code, not $1" >&2; return 1; }
}

soon() { # COMMAND…: it succeeds within a minute. The tries get rarer, so that they do not starve what they wait for.
    local end=$((SECONDS + 60)) tries=0
    until "${1:?a command}" "${@:2}" >/dev/null 2>&1; do
        [ $SECONDS -lt $end ] || { "$@"; return; }
        if ((++tries < 5)); then sleep 0.05; elif ((tries < 15)); then sleep 0.2; else sleep 0.4; fi
    done
}

all_events() { # FLAG…: `regrow events` alone shows only the last 100
    regrow events --last 10000 "$@"
}

start_load() { # HOST NAME URL: a few requests a second on each connection, which leaves processor time to other tests
    echo 'function delay() return 100 end' >pace.lua
    start "$1" "$2" wrk -t1 -c4 -d30m --timeout 40s -s pace.lua "$3"
}

end_load() { # NAME: fails if a request has
    stop INT "$1"
    cat "$1.log"
    has '[1-9][0-9]+ requests in' cat "$1.log"
    exits 1 grep -E 'Socket errors|Non-2xx' "$1.log"
}

moto() { # An emulator of AWS on this host's port 5000, and variables that point clients at it and away from any real metadata service
    export AWS_ENDPOINT_URL=http://127.0.0.1:5000 AWS_ACCESS_KEY_ID=testing AWS_SECRET_ACCESS_KEY=testing
    export AWS_DEFAULT_REGION=us-east-1 AWS_EC2_METADATA_DISABLED=true
    start 1 moto moto_server -H 127.0.0.1 -p 5000
    soon curl -fs "$AWS_ENDPOINT_URL/moto-api/"
}
