#!/bin/bash
# After 1,000 deploys and 50 copies that came and went, each node's memory with etcd, and its disk apart from logs, are at
# most 1.3 times those after 200 deploys. Each deploy ships a new file of 100 kB and replaces an instance.
# shellcheck source=tests/apps/lib.sh
. "$REPOSITORY/tests/apps/lib.sh"

# The resident code of an agent from a release build. That of a debug build is twice as large, and would hide growth.
CODE_KB_MAX=50000

for host in 1 2 3; do own_node $host; done
regrow store replicate
# Two apps deploy at the same time, because a deploy mostly waits.
apps=(shop blog)
for app in "${apps[@]}"; do
    mkdir -p "$app"
    cat >"$app/regrow.yaml" <<END
app: $app
groups:
  $app: {command: [busybox, httpd, -f, -p, '\${PORT}'], drain: 0s, check: {tcp: true}}
END
done

releases() { # APP FIRST LAST
    for number in $(seq "$2" "$3"); do
        head -c 100000 /dev/urandom >"$1/bundle"
        regrow deploy -C "$1"
        if ((number % 20 == 0)); then
            regrow deploy -C "$1" --as "copy$number"
            regrow app rm "copy$number-$1" --yes
        fi
    done >"$1.log" 2>&1
}

memory() { # FIELD PID, kB
    awk -v field="$1:" '$1 == field {print $2}' "/proc/$2/status"
}

is_clean() { # HOST
    lacks copy find "files$1" "n$1/uploads" -maxdepth 1 && [ "$(find "files$1" -name bundle | wc -l)" -le 22 ]
}

deploy_and_measure() { # FIRST LAST: these releases of each app
    local running=() deploys=$(($2 * 2))
    for app in "${apps[@]}"; do
        releases "$app" "$@" &
        running+=($!)
    done
    for pid in "${running[@]}"; do wait "$pid"; done
    for host in 1 2 3; do
        soon is_clean $host
        code_kb=$(memory RssFile "$(<n$host.pid)")
        heap_kb=$(memory RssAnon "$(<n$host.pid)")
        agent_kb=$((heap_kb + (code_kb < CODE_KB_MAX ? code_kb : CODE_KB_MAX)))
        etcd_kb=$(memory VmRSS "$(pids $host etcd)")
        disk_kb=$(exits '0|1' du -skc --exclude=logs n$host files$host | awk 'END {print $1}')
        echo "n$host after $deploys deploys and $SECONDS s: agent $agent_kb kB (heap $heap_kb), etcd $etcd_kb kB, disk $disk_kb kB"
        printf '%s\n' "n$host memory $((agent_kb + etcd_kb))" "n$host disk $disk_kb" >>"after-$deploys"
    done
}

deploy_and_measure 1 100
deploy_and_measure 101 500
paste after-200 after-1000 | awk '{printf "%s %s: %.2f times\n", $1, $2, $6 / $3} $6 > 1.3 * $3 {grew = 1} END {exit grew}'

echo "--- the history is whole, and goes with its app"
is 100 jq '.commits | length' <(regrow deploy ls shop --json)
regrow app rm shop --yes
soon lacks '/(commit|release|checkout)/(shop|copy)|/service/copy' regrow kv ls /regrow/observed/
