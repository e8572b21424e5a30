#!/bin/bash
# Programs that print their secrets are started, changed, killed and rolled back on two nodes. Then all files, command
# lines and answers are searched. The store is not encrypted as a whole, so that the search sees into it.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"
let_groups_write

mark=$(openssl rand -hex 9)
put() { echo "$mark-$2" | regrow secret set "$1"; }
hashed() { printf %s "$mark-$1" | md5sum; }
mkdir answers own
cat >app <<'END'
echo "connecting with $PASSWORD and $(base64 <"$1")" >&2
case $PASSWORD in *wrong) exit 1 ;; esac
printf %s "$PASSWORD" | md5sum >"$INSTANCE.password"
md5sum <"$1" >"$INSTANCE.key"
echo "$1" >"$INSTANCE.path"
exec sleep 1000
END
echo 'password={{ vars.password }}' >app.conf.j2
cat >regrow.yaml <<'END'
cluster: prod
store: {backup: {to: backups, every: 2s}}
services:
  app: {checks: [{script: [sh, -c, 'cat "$(cat $INSTANCE.path)"'], interval: 500ms}]}
groups:
  app:
    service: app
    placement: {per_node: 1}
    drain: 0s
    command: [sh, app, "${KEY}"]
    environment: {PASSWORD: {secret: password}, KEY: {secret: key, as_file: true}}
templates:
  app:
    source: app.conf.j2
    destination: own/app.conf
    secrets: {password: {secret: password, encode: json}}
    check: [sh, -c, '! grep wrong "$0"', "{staged}"]
jobs:
  leak: {secrets: {password: {secret: password}}, exec: {command: [env]}}
END

member 1 --master-key n1.key
# The second node keeps this mount, as a disk of its own. It has the file already, and must not save a copy.
mount -t tmpfs none own
mount --make-rprivate /
echo "password=\"$mark-1\"" >own/app.conf
member 2 --master-key 'command:cat n2.key'
umount own
has 'regrow secret new-key' exits 3 put password 1
regrow secret new-key n1.key
has 'regrow secret set' exits 3 regrow apply
put password 1; put key k
soon has 'node/n2.*cannot read the master key' regrow status
cp n1.key n2.key
regrow apply --wait 1m
is "$(hashed 1)" sort -u app-{0,1}.password
is "$(hashed k)" sort -u app-{0,1}.key
is tmpfs stat -f -c %T "$(<app-0.path)"
is "password=\"$mark-1\"" cat own/app.conf
for file in own/app.conf "$(<app-0.path)"; do has 'Permission denied' exits 1 setpriv --reuid nobody cat "$file"; done
has unchanged put password 1
has 'used by group/app' exits 3 regrow secret rm password

echo "--- a new value is rolled out, and a wrong one is rolled back"
put password 2
soon is "$(hashed 2)" sort -u app-{0,1}.password
regrow apply --wait 1m
put password wrong
soon has 'rolled.back' regrow events
soon has 'password=.?\*\*\*' regrow explain template/app
is "password=\"$mark-2\"" cat own/app.conf
soon has '2 of 2 healthy' regrow status
regrow template diff app >answers/diff 2>&1
has 'password=\*\*\*' regrow job run leak
has 'no version 9; it has 1, 2, 3' exits 4 regrow secret restore password 9
has 'version 4.*Nothing was changed' regrow secret restore password 2 --dry-run

echo "--- a new master key must be on all nodes"
regrow secret new-key n1.key
has 'not the first one on n2' exits 3 regrow secret rotate
cp n1.key n2.key
regrow secret rotate --data-key
stop KILL n1
member 1 --master-key n1.key
put password 3
soon is "$(hashed 3)" sort -u app-{0,1}.password
regrow apply --wait 1m

echo "--- the search"
{
    regrow status --json; all_events --json; regrow audit; regrow plan regrow.yaml; regrow secret ls --json
    regrow template render app; regrow template diff app; for node in n1 n2; do exits '0|5' regrow logs app --data $node 2>&1; done
    for object in group/app instance/app-0 service/app template/app job/leak secret/password; do regrow explain "$object"; done
    for path in '' metrics api/status api/secrets v1/health/service/app; do curl -fs "127.0.0.1:8500/$path"; done
    etcdctl --endpoints 10.77.0.1:2379 get --prefix /
    etcdctl --endpoints 10.77.0.1:2379 snapshot save answers/snapshot
    cat /proc/[0-9]*/cmdline || true
} >answers/all
grep -q 'connecting with \*\*\*' answers/all
grep -rq secrets/value/password n1/store
grep -rq secrets/value/password backups
is ./own/app.conf grep -rlsF -D skip -f <(echo "$mark"; printf %s "$mark" | base64) .

echo "--- the file in memory goes with its instance"
regrow down --cluster prod
soon test ! -e "$(<app-0.path)"
