#!/bin/bash
# A node whose disk is full loses its instances to another node, is shown as sick, and recovers by itself. An instance whose
# `needs` fit nowhere waits, and `explain` says why.
# shellcheck source=tests/cluster/lib.sh
. "$REPOSITORY/tests/cluster/lib.sh"

if [ -z "${OWN_MOUNTS:-}" ]; then OWN_MOUNTS=1 exec unshare --mount bash "$0"; fi
mkdir n2
mount -t tmpfs -o size=300m small n2
for host in 1 2; do keys $host; node $host; done
cp "$(command -v sleep)" worker
cat >regrow.yaml <<END
cluster: shop
groups:
  worker: {command: [$PWD/worker, "600"], size: 2}
END
regrow apply
soon is 1 count 2 worker

exits 1 dd if=/dev/zero of=n2/ballast bs=1M status=none
pids 2 worker | xargs kill -KILL
soon is 2 count 1 worker
soon has 'n2 +sick.*n2: .*disk' regrow node ls
rm n2/ballast
soon has 'n2 +ready' regrow node ls
has 'its disk has room again' regrow events

echo "  huge: {command: [$PWD/worker, '600'], needs: {memory_mib: 100000000}}" >>regrow.yaml
has '100000000 MiB' exits '0|2' regrow plan regrow.yaml
regrow apply
soon has '100000000 MiB' regrow explain group/huge
