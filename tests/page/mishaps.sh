#!/bin/bash
# The page says when a change was rolled back, and loses no line of a burst. A terminal outlasts a reload, a cut link and many tabs.
# A plan during a rollout has only its own change. An app that takes the name of a removed app's route does not see its requests.
# shellcheck source=tests/backups/lib.sh disable=SC2119
. "$REPOSITORY/tests/backups/lib.sh"
# shellcheck source=tests/page/lib.sh
. "$REPOSITORY/tests/page/lib.sh"

site() { curl -sk --connect-to ::127.0.0.1: "https://$1"; }
logged_requests() { # of blog, as its tunnel's login sees them
    curl -s -m 3 -b cookies -H 'accept: text/event-stream' "${LINK%/ui/*}/ui/app/blog/logs?of=requests" || [ $? = 28 ]
}

own_node 1
cluster_spec ''
write_site shop
write_site blog-pay
regrow deploy -C blog-pay &>blog-pay.log &
deploy
wait $!
open_tunnel --agent https://127.0.0.1:8500 --token-file n1/keys/admin.token
play mishaps
stop TERM ui

echo '--- a plan during a rollout'
regrow env set --app shop FIRST=1 &>first.log &
soon has 'set FIRST.*rolling out' all_events
lacks removed regrow env set --app shop SECOND=2
wait $!

echo '--- a route with the name of a removed one'
site blog-pay.test/reset/private
soon has '"app":"blog-pay".*/reset/private' regrow logs route/blog-pay-web
regrow app rm --app blog-pay --yes
regrow token create deployer --app blog >deployer.token
mkdir blog
echo '{app: blog, routes: {pay-web: {domain: blog.test, redirect: "https://shop.test"}}}' >blog/regrow.yaml
regrow deploy -C blog
open_tunnel --agent https://127.0.0.1:8500 --token-file deployer.token
curl -fs -c cookies -o /dev/null "$LINK"
soon site blog.test/own
soon has 'blog.test/own' logged_requests
lacks private logged_requests
