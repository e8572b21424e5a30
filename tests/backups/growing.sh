#!/bin/bash
# BACKUPS backups of a file that grows all the time. Each one restores to a beginning of that file, without extra bytes.
# shellcheck source=tests/backups/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/backups/lib.sh"
LOG=files1/shop/shared/state/log

own_disk 1 1g
own_node 1
cat >shop/grow.pl <<'END'
open my $log, '>>', 'state/log' or die;
while (1) { syswrite $log, ++$line . "\n"; select undef, undef, undef, 0.0001 }
END
echo '{app: shop, groups: {web: {command: [perl, grow.pl], data: [state], drain: 0s}}}' >shop/regrow.yaml
deploy
soon test -s $LOG

for ((number = 1; number <= BACKUPS; number++)); do
    before=$(stat -c %s $LOG)
    backup now
    rm -rf copy
    backup restore --to copy >/dev/null
    size=$(stat -c %s copy/shop-web-0/files/state/log)
    ((size >= before))
    cmp -n "$size" copy/shop-web-0/files/state/log $LOG
done
backup verify
echo "$BACKUPS backups are right; the last one has $size bytes"
