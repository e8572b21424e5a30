#!/bin/bash
# A container's volume is recognised after a rename of its group, and no other volume is taken for it.
# shellcheck source=tests/delivery/lib.sh
. "$REPOSITORY/tests/delivery/lib.sh"
# shellcheck source=tests/data/lib.sh
. "$REPOSITORY/tests/data/lib.sh"

spec() { # GROUP VOLUME USER
    cat >regrow.yaml <<END
cluster: shop
groups:
  $1:
    provider: docker
    image: busybox:1
    init: true
    user: "$3"
    command: [busybox, sh, -c, 'echo \${INSTANCE} | busybox tee -a /data/table /state.db && exec busybox sleep 600']
    volumes: ["$2:/data", "./state.db:/state.db"]
    backoff: {first: 300ms, max: 300ms}
END
}
table() { xargs </var/lib/docker/volumes/tables/_data/table; }

mkdir -p /var/lib/docker docker
mount --bind docker /var/lib/docker
start 1 docker dockerd
soon docker version
tar -cC / bin/busybox | docker import - busybox:1
export REGROW_DATA=$PWD/n1
agent 1

spec db tables 0
has 'would put data at risk.*mount a folder' exits 3 regrow apply
regrow apply --orphan-data
soon is db-0 table
spec postgres tables 1000
regrow apply
soon is 'db-0 postgres-0' table
soon is 'db-0 postgres-0' xargs -a state.db
is $'n1 postgres-0 used state.db\nn1 postgres-0 used tables' listed

spec postgres renamed 1000
has 'in tables on n1 is orphaned' exits 3 regrow apply
# Only root can write to the new volume below. Without its data, this version would fail and be rolled back.
spec postgres tables 0
regrow apply --wait 1m
stop_group postgres
lacks tables regrow prune --volumes --dry-run

soon docker volume rm tables
regrow apply
is_refused 'volume tables is missing'
docker volume create tables
is_refused 'volume tables was replaced by an empty one'
regrow data accept postgres-0 --yes
soon is postgres-0 table
