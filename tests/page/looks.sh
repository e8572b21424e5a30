#!/bin/bash
# Every page of an empty, a healthy and a failing cluster fits a phone, and axe finds no serious problem in light or dark.
# With SCREENSHOTS=FOLDER, it saves a picture of each.
# shellcheck source=tests/backups/lib.sh disable=SC2119
. "$REPOSITORY/tests/backups/lib.sh"
# shellcheck source=tests/page/lib.sh
. "$REPOSITORY/tests/page/lib.sh"

requests() { curl -sk -o /dev/null --connect-to ::127.0.0.1: "https://shop.test/$1?[1-$2]" >/dev/null; } # PATH COUNT
of_app=(ui/app/shop{,/logs,'/logs?of=requests',/releases,/settings,/data})
of_objects=(ui/{group/shop-web,instance/shop-web-0,deploy/shop})

own_disk 1
own_node 1
open_tunnel
play every-page empty ui/apps ui/node/n1

cluster_spec 'jobs: {report: {exec: {command: [echo, done]}}}, proxy: {page_domain: admin.test}'
write_site shop 'data: [uploads]'
echo "{app: shop, groups: {
  web: {command: [perl, server.pl], check: /, domain: shop.test, drain: 0s, data: [uploads], replace_failing: 10m},
  worker: {command: [sh, -c, 'echo waiting for orders; exec sleep 9999'], size: 2}}}" >shop/regrow.yaml
write_site blog
regrow deploy -C blog -m 'First post'
deploy -m 'Show the basket'
requests '' 300
regrow env set --app shop GREETING=hello
requests '' 500
requests broken 7
backup now
run=$(regrow job run report --json | jq -r 'select(.id).id' | head -n 1)
play every-page healthy "${of_app[@]}" "${of_objects[@]}" ui/app/shop/terminal ui/{route/shop-web,service/shop-web,job/report,"run/$run"} \
    'ui/app/shop?range=7d' 'ui/app/shop/change?do='{rollback,'set&name=GREETING',"restore&backup=$(newest | cut -c 1-8)"} 'ui/change?do=pause'

exits 1 regrow env set --app shop PERL5OPT=-Mmissing
inside 'touch uploads/broken'
soon has degraded regrow status --app shop
play every-page failing "${of_app[@]}" "${of_objects[@]}"
