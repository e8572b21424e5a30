#!/bin/bash
# At each of the STEPS of a deploy, the command, the leader's agent and a whole node are killed in turn. The app ends on one whole
# release, and no release command runs twice.
# shellcheck source=tests/apps/lib.sh disable=SC2119
. "$REPOSITORY/tests/apps/lib.sh"

for host in 1 2 3; do own_node $host; done
cat >shop/regrow.yaml <<END
app: shop
sandbox: false
environment: {TOP: "$PWD"}
build: [sh, wait.sh, build]
release: [sh, -c, 'cat version >>"\$\$TOP/runs"; sh wait.sh release']
groups:
  web: &server
    command: [sh, serve.sh]
    check: {http: /version, interval: 200ms, timeout: 5s}
    drain: 0s
    size: 2
    update: {health_within: 2m}
    backoff: {first: 100ms}
  api: *server
END
cat >shop/wait.sh <<END
while [ -e "$PWD/hold-\$1" ]; do touch "$PWD/reached"; sleep 0.1; done
END
cat >shop/serve.sh <<'END'
if [ ! -e broken ]; then
    if [ -e "$TOP/has-failed" ]; then sh wait.sh rollback; fi
    if [ "$INSTANCE" = shop-web-1 ] && [ "$(cat version)" = "$(cat "$TOP/shop/version")" ]; then sh wait.sh rollout; fi
elif [ "$GROUP" = shop-api ]; then
    until [ -e "$TOP/web-has-changed" ]; do sleep 0.1; done
    touch "$TOP/has-failed"
    exit 1
elif [ "$INSTANCE" = shop-web-1 ]; then
    touch "$TOP/web-has-changed"
fi
exec busybox httpd -f -p "$ADDRESS:$PORT"
END

has_reached() { # STEP
    case $1 in
    ship) grep Sending deploy.log && { kill -STOP "$(<deploy.pid)" || true; } ;;
    checkout) has 'does not have the files' regrow deploy ls shop ;;
    *) test -e reached ;;
    esac
}
is_whole() {
    local current
    current=$(regrow deploy ls shop --json | jq -re '.commit as $id | select(.state != "deploying") | .commits[] | select(.id == $id).subject') &&
        is "4 $current" versions
}
next() { echo $((++version)) >shop/version; }

version=0
next
deploy -m $version
for step in $STEPS; do
    for victim in command leader node; do
        echo "--- $victim during $step"
        next
        touch "hold-$step"
        case $step in
        ship) head -c 40M /dev/urandom >shop/large ;;
        checkout) exec 9>>files2/shop/.lock; flock 9 ;;
        rollback) touch shop/broken ;;
        esac
        start 1 deploy regrow deploy -C shop -m $version 9>&-
        soon has_reached "$step"
        case $victim in
        command) stop KILL deploy ;;
        leader)
            leader=$(regrow kv get /regrow/leader | grep -oP 'n[123]')
            stop KILL "$leader"
            own_node "${leader#n}" 9>&-
            ;;
        node) kill_all 3 && own_node 3 9>&- ;;
        esac
        rm -f "hold-$step"
        exec 9>&-
        kill -CONT "$(<deploy.pid)" 2>/dev/null || true
        [ $victim = command ] || exits '0|1|5' wait "$(<deploy.pid)"
        soon is_whole || soon is_whole
        rm -f deploy.log reached has-failed web-has-changed shop/{broken,large}
    done
done
is '' uniq -d runs
next
deploy -m $version
is "4 $version" versions
