#!/bin/bash
# A cluster that returns after `cluster restore` writes no more backups, and says why. A drill runs no schedule, notifies nobody
# and changes no DNS record.
# shellcheck source=tests/backups/machines.sh disable=SC2016
. "$REPOSITORY/tests/backups/machines.sh"
# shellcheck source=tests/routes/bind.sh
. "$REPOSITORY/tests/routes/bind.sh"

of_old() { XDG_CONFIG_HOME=$PWD/old-config regrow "$@"; }
snapshots() { find nas -path '*/snapshots/*' | sort; }
runs() { "$@" job runs tick --json | jq '[.. | objects | select(has("id"))] | length'; } # COMMAND…

mkdir nas
start 1 hook python3 -m http.server 8001
name_server 1
with_restic 2
regrow cluster create --cluster prod root@10.77.0.2
cp config/regrow/contexts/prod/recovery.key .
echo "whsec_$(openssl rand -base64 32)" | regrow secret set hook
tsig_secret | regrow secret set dns
cat >regrow.yaml <<END
cluster: prod
backups: {to: $PWD/nas}
jobs: {tick: {exec: {command: ['false']}}}
schedules: {often: {job: tick, every: 5s}}
notify: {hook: {webhook: {url: 'http://10.77.0.1:8001/', secret: {secret: hook}}}}
proxy: {dns: {provider: rfc2136, server: 10.77.0.1, key: regrow, token: {secret: dns}, wait: 0s}}
groups: {site: {command: [python3, -m, http.server, '\${PORT}'], check: /}}
routes: {site: {domain: site.example.com, service: site, https: off}}
END
regrow apply
soon is 2 points_to site
mkdir shop
echo "{app: shop, groups: {web: {command: [sleep, '900'], drain: 0s, data: [notes]}}}" >shop/regrow.yaml
regrow deploy -C shop
note shop 'echo first >notes/text'
soon grep -q '^10.77.0.2 .*POST' hook.log
regrow backup now

echo '--- a drill'
with_restic 3
cp -a nas copy
has 'this is a drill' regrow cluster restore --from "$PWD/copy" --cluster drill --key-file recovery.key --yes root@10.77.0.3
has DRILL exits '0|1' regrow --context drill status
before=$(runs regrow --context drill)
inside 3 'pkill -KILL -f "^sleep 900"'
soon curl -fs -H 'Host: site.example.com' http://10.77.0.3/
sleep 20
is "$before" runs regrow --context drill
lacks '^10.77.0.3 ' cat hook.log
is 2 points_to site
destroy 3
regrow context rm drill

echo '--- the old cluster returns'
on 2 iptables -t raw -I OUTPUT -o eth0 -j DROP
nsenter "--pid=/proc/$(<m2.pid)/ns/pid_for_children" kill -STOP -- -1
mv config old-config
with_restic 4
restore=(regrow cluster restore --from "$PWD/nas" --key-file recovery.key root@10.77.0.4)
has 'add --yes' exits 3 "${restore[@]}"
"${restore[@]}" --yes
soon is 4 points_to site
note shop 'echo second >notes/text'
regrow backup now
on 2 iptables -t raw -F
nsenter "--pid=/proc/$(<m2.pid)/ns/pid_for_children" kill -CONT -- -1
soon of_old node ls
before=$(snapshots)
has 'has made another cluster from these backups' exits 1 of_old backup now
has 'degraded.*has made another cluster' exits '0|1' of_old status
is "$before" snapshots

echo '--- the next restore takes the data of the new cluster'
destroy 2 4
rm -r config
with_restic 5
regrow cluster restore --from "$PWD/nas" --key-file recovery.key --yes root@10.77.0.5
is second note shop 'cat notes/text'
regrow backup now
