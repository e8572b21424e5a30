#!/bin/bash
# `cluster restore` brings back a worker as a worker, with its data.
# shellcheck source=tests/backups/machines.sh disable=SC2016
. "$REPOSITORY/tests/backups/machines.sh"

mkdir nas shop
with_restic 2 3
regrow cluster create --cluster prod --no-private-network root@10.77.0.2
regrow node add --role worker root@10.77.0.3
echo "{cluster: prod, backups: {to: $PWD/nas}}" >regrow.yaml
regrow apply
echo "{app: shop, groups: {web: {command: [sleep, '900'], drain: 0s, data: [notes], placement: {nodes: [n3]}}}}" >shop/regrow.yaml
regrow deploy -C shop
note shop 'echo first >notes/shop'
regrow backup now
destroy 2 3

with_restic 4 5
has 'n3 .*joins as a worker.*is restored on 2 nodes' regrow cluster restore --yes --from "$PWD/nas" root@10.77.0.4 root@10.77.0.5
is first note shop 'cat notes/shop'
is '' find m5 -name master.key
has "shop-web-0 is made.*on $PWD/nas" regrow backup now

echo '--- a backup whose files the index of the target has lost is damaged, and the relay is not'
ls nas/shop-web-0/index >earlier-indexes
note shop 'echo second >notes/more'
regrow backup now
xargs -I {} rm nas/shop-web-0/index/{} <earlier-indexes
has 'the backup is damaged.*not found' exits 1 regrow backup restore --app shop --yes
is second note shop 'cat notes/more'
