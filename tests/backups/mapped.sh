#!/bin/bash
# A program writes through mmap, which does not change the times of its file. A move and `backup: stop` have its last write.
# shellcheck source=tests/backups/lib.sh disable=SC2119
. "$REPOSITORY/tests/backups/lib.sh"

for host in 1 2; do
    own_disk $host
    own_node $host
done
cat >shop/counter.py <<'END'
import mmap, os, signal

file = open(f"state/{os.environ['REGROW_NODE']}", "w+b")
file.truncate(7)
memory = mmap.mmap(file.fileno(), 0)
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
while not signal.sigtimedwait([signal.SIGTERM], 0.001):
    memory[:] = b"running"
memory[:] = b"stopped"
END
echo 'app: shop
builder: {place: local}
groups:
  web: {command: [/usr/bin/python3, counter.py], data: [state], drain: 0s, backup: stop, placement: {nodes: [n1]}}' >shop/regrow.yaml
deploy
soon is running cat files1/shop/shared/state/n1

regrow group move shop-web-0 --to n2 --with-data
is stopped cat files2/shop/shared/state/n1
is "$(stat -c %y files1/shop/shared/state/n1)" stat -c %y files2/shop/shared/state/n1

soon is running cat files2/shop/shared/state/n2
lacks changed backup now
backup restore --to copy
is stopped cat copy/shop-web-0/files/state/n2
