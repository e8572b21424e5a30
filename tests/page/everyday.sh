#!/bin/bash
# From `regrow ui`, a user finds a failing request, changes a variable, rolls back, adds a domain, uses a terminal and restores a backup.
# Markup stays text. Other users and other sites cannot use the tunnel. On the page's own domain, the viewer of one app sees only that
# app and changes nothing, and the API stays closed. The charts outlast a restart of the agent.
# shellcheck source=tests/backups/lib.sh disable=SC2119
. "$REPOSITORY/tests/backups/lib.sh"
# shellcheck source=tests/page/lib.sh
. "$REPOSITORY/tests/page/lib.sh"

PAGE=https://admin.test
page() { curl -sk --connect-to ::127.0.0.1: "$@"; }
status() { page -o /dev/null -w '%{http_code}' "$@"; }
log_in() { page -c "$1.cookies" -o /dev/null --data-urlencode "token=$(<"$1.token")" $PAGE/ui/login; } # NAME
submit() { # NAME APP QUERY: prints the status. The form is as valid as one from a plan.
    local csrf
    csrf=$(page -b "$1.cookies" $PAGE/ui/apps | grep -oP 'name="csrf" value="\K[^"]+')
    status -b "$1.cookies" -d "csrf=$csrf&value=x" "$PAGE/ui/app/$2/change?$3"
}

own_disk 1
own_node 1
cluster_spec 'proxy: {page_domain: admin.test}'
write_site shop 'data: [uploads]'
write_site blog
regrow deploy -C blog &>blog.log &
deploy -m '<script id=injected>alert(1)</script>'
wait $!

echo '--- the tunnel'
open_tunnel
tunnel=${LINK%/ui/*}
has 'Open the link' curl -s "$tunnel/"
has 'only for the user' setpriv --reuid nobody curl -s "$LINK"
curl -fs -c tunnel.cookies -o /dev/null "$LINK"
has shop.test curl -s -b tunnel.cookies "$tunnel/"
has 'Another web site' curl -s -b tunnel.cookies -H 'sec-fetch-site: same-site' "$tunnel/"
has 'only the web page' curl -s -b tunnel.cookies "$tunnel/api/secrets"

echo '--- the everyday commands'
play everyday
has 'apps/shop/changes.*apps/shop/variables.*deploys/shop/back.*shells/shop-web.*backups/restore' regrow audit
lacks 'second line' cat n1.log ui.log
lacks 'second line' regrow audit
lacks 'second line' all_events

echo "--- the page's domain"
regrow token create viewer --app shop --role viewer >viewer.token
regrow token create deployer --app blog >deployer.token
is 401 status $PAGE/ui/app/shop
is 404 status $PAGE/api/status -H "authorization: Bearer $(<viewer.token)"
LINK=$PAGE play viewer
for name in viewer deployer; do log_in $name; done
releases=$(verdicts 99)
grep -oP 'key: "\K[^"]+' "$REPOSITORY/features/page/src/api/app_change/buttons.rs" >verbs
has 'rollback.*shell.*restore' cat verbs
while read -r verb; do
    for name in viewer deployer; do is 403 submit $name shop "do=$verb&group=web&size=0&name=A&domain=a.test&to=a"; done
done <verbs
is "$releases" verdicts 99
for path in app/blog app/none nodes group/blog-web; do is 403 status -b viewer.cookies "$PAGE/ui/$path"; done
is 404 status -b deployer.cookies "$PAGE$(<terminal.url)"
is 403 submit deployer blog do=remove
is 303 submit deployer blog 'do=scale&group=web&size=2'
has 'token/deployer.*apps/blog/scale' regrow audit
echo '{app: blog, routes: {web: {domain: admin.test, path: /ui/x, redirect: "https://a.test"}}}' >blog/regrow.yaml
has 'the domain of the web page' exits 3 regrow deploy -C blog
echo '{app: blog, routes: {web: {domain: blog.test, page: true}}}' >blog/regrow.yaml
has "only the cluster's spec" exits 3 regrow deploy -C blog
has 429 status -d token=wrong "$PAGE/ui/login?[1-25]"

echo '--- after a restart of the agent'
stop KILL n1
own_node 1
for range in 1h 24h 7d; do soon has 'Errors per [^<]*<b>2 in total' curl -s -b tunnel.cookies "$tunnel/ui/app/shop?range=$range"; done
