#!/bin/bash
# Six nodes load a template one at a time. A bad one reaches one node, which rolls back, and five never see it.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"

cat >reload <<'END'
mkdir busy || touch overlap
cat own/app.conf >>loads
sleep 0.1
rmdir busy
! grep -q bad own/app.conf
END
cat >regrow.yaml <<'END'
cluster: prod
templates:
  app: {source: app.j2, destination: own/app.conf, keys: [/app], wave: 1, check: [sh, -c, "cat {staged} >>checks"], reload: {command: [sh, reload]}}
END
# Each agent keeps the mounts that it started with.
for host in {1..6}; do
    mkdir -p own "own$host"
    mount --bind "own$host" own
    mount --make-rprivate /
    member "$host"
    umount own
done
apply() { echo "$1 {{ node.name }} {{ getv('/app/v', '') }}" >app.j2; regrow apply; }
loaded() { soon is "$1" grep -c "$2" loads; }

apply one
loaded 6 one
apply bad
loaded 7 one
canary=$(awk '/bad/ {print $2; exit}' loads)
other=$([ "$canary" = n1 ] && echo n2 || echo n1)
soon has "stopped: it has failed on node $canary" regrow explain template/app --data "$other"
regrow kv put /app/v changed
soon grep 'bad.*changed' loads
apply two
loaded 6 two
is "$canary" sort -u <(awk '/bad/ {print $2}' checks loads)
is 6 grep -c two <(cat own?/app.conf)
[ ! -e overlap ]
