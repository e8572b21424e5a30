#!/bin/bash
# Ten quick commits with broken ones among them, a revert, a forced push, an unreachable server and changes by hand.
# A client behind HAProxy never sees an error or a broken version, and the forge has a verdict on every commit.
# shellcheck source=tests/deploy/lib.sh
. "$REPOSITORY/tests/deploy/lib.sh"

web_spec work/deploy
cat >work/deploy/proxy.yaml <<'END'
app: shop
sandbox: false
groups:
  proxy: {command: [haproxy, -W, -db, -f, run/haproxy.cfg], port: 8080, watch: [], after: [template/haproxy]}
  worker: {command: [sleep, "1000"], watch: [], drain: 0s}
templates:
  haproxy:
    source: haproxy.cfg.j2
    destination: run/haproxy.cfg
    check: [haproxy, -c, -f, "{staged}"]
    reload: {group: proxy, signal: USR2, haproxy_socket: run/haproxy.sock}
    guard: {min: {web: 1}}
END
sed "s/services.web/services['shop-web']/" "$REPOSITORY/examples/template/haproxy.cfg.j2" >work/deploy/haproxy.cfg.j2
version() { echo "$1" >work/deploy/site/version; }

start_forge
source='git: "http://10.77.0.2:3000/team/shop.git"'
if [ "$TRANSPORT" = ssh ]; then
    start_sshd
    source='git: "root@10.77.0.2:team/shop.git", ssh_key: {file: deploy_key}, known_hosts: known_hosts'
fi
api=http://10.77.0.2:3000/api/$([ "$FORGE" = github ] && echo v3 || echo v4)
agent 1
follow "$source, path: deploy/, interval: 1s, revert_after: 2s, token: {file: token}, status: {forge: $FORGE, api: '$api'}"
deployed first
untouched=$(pids proxy; pids worker)
start 1 client sh -c 'while sleep 0.1; do curl -fsS -m 10 localhost:8080/version; done'

echo "--- ten commits, found by polling"
quick() { commit "$1"; push; }
version 1; quick one
echo text >work/README.md; quick "outside the folder"
version 3; quick three
version broken; rm work/deploy/site/healthz; quick broken
echo text >work/deploy/README.md; quick "still broken"
version 6; echo ok >work/deploy/site/healthz; quick mended
echo 'grups: {}' >work/deploy/typo.yaml; quick typo
rm work/deploy/typo.yaml; echo '# a comment' >>work/deploy/regrow.yaml; quick comment
echo nonsense >>work/deploy/haproxy.cfg.j2; quick "bad template"
git -C work checkout -q HEAD~ deploy; version 10; quick ten
soon is 'deployed unchanged deployed rolled-back refused deployed refused unchanged rolled-back deployed' verdicts 10
soon has '^fail.* rolled back: group/shop-web: .*404' at_forge HEAD~6
soon has '^fail.* refused: typo.yaml:1:1' at_forge HEAD~3
soon has '^fail.* rolled back: template/shop-haproxy' at_forge HEAD~1
is '10 10' versions

echo "--- a revert, while the forge limits its rate"
touch limit
version 11; deployed eleven
git -C work revert -n HEAD; deployed revert
is '10 10' versions
soon has 429 field '.notes[]'
rm limit

echo "--- a forced push over a queued commit"
regrow deploy pause
version dropped; quick dropped
soon is queued verdicts 1
git -C work reset -q --hard HEAD~3
version 12; quick twelve
soon is 'skipped queued' verdicts 2
regrow deploy resume --wait 1m
is '12 12' versions

echo "--- an unreachable server, and changes by hand meanwhile"
# A silent server is given up only after a while, so the short form refuses connections.
cut=(REJECT --reject-with tcp-reset) end=$SECONDS
[ -z "${REGROW_FULL:-}" ] || cut=(DROP) end=$((SECONDS + 60))
on 2 iptables -A INPUT -p tcp -j "${cut[@]}"
soon is unreachable field .state
version 13; quick thirteen
is "$untouched" eval 'pids proxy; pids worker'
regrow group scale shop-worker 0
regrow kv get /regrow/desired/group/shop-web | jq -c '.spec.size = 3' >edited
ETCDCTL_API=3 etcdctl --endpoints 127.0.0.1:2379 put /regrow/desired/group/shop-web <edited
soon has 'changed by hand, to be reverted in 2s: group/shop-web' regrow events
soon has 'reverted changes by hand: group/shop-web' regrow events
soon is '12 12' versions
while [ $SECONDS -le $end ]; do is '12 12' versions; sleep 1; done
on 2 iptables -F INPUT
soon is "current $(id_of)" field '.state + " " + .commit'
is 1 grep -c fetch-failed <(all_events --json)
is 0 size worker
sed -i 's/"1000"]/&, size: 2/' work/deploy/proxy.yaml; deployed "gives the worker a size"
is 2 size worker

stop TERM client
# In the order of their first appearance.
is '0 1 3 6 10 11 12 13' xargs <<<"$(echo 0 | cat - client.log | awk '!seen[$0]++')"
for id in $(git -C work log --reflog --format=%H); do soon has '^(success|fail|error|canceled)' at_forge "$id"; done
regrow deploy ls shop
