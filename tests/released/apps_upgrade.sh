#!/bin/bash
# Three control nodes and a worker of the release OLD are upgraded one by one, while host 5 sends requests to their apps.
# shellcheck source=tests/network/lib.sh disable=SC2119
. "$REPOSITORY/tests/network/lib.sh"
# shellcheck source=tests/released/apps_lib.sh
. "$REPOSITORY/tests/released/apps_lib.sh"

start_node() { # HOST: only n1 has Docker, and n4 is the worker
    export DOCKER_HOST
    DOCKER_HOST=$(socket "$1")
    if [ "$1" = 4 ]; then worker 4; else own_node "$1"; fi
    DOCKER_HOST=$(socket 1)
}
all_pids() { group_pids site-web && group_pids wiki-web && group_pids blog && group_pids docs-web; }
node_versions() { regrow node ls --json | jq -r '[.[].version] | unique | join(" ")'; }

new=$(command -v regrow)
use_binary "$OLD"
engine 1
with_docker 1 import_image
for host in 1 2 3 4; do start_node $host; done
write_apps n4 n1-apps/blog
deploy_apps
deploy_further_apps
settled
pids_before=$(all_pids)
is 0.3.0 node_versions

printf '10.77.0.1 site.localhost\n10.77.0.2 wiki.localhost\n10.77.0.3 blog.localhost docs.localhost\n' >>hosts
for app in site wiki blog docs; do start_load 5 $app "https://$app.localhost"; done
use_binary "$new"
# The worker comes first, so that it also works under control nodes of the old release.
upgrade_node() { # HOST
    stop TERM "n$1"
    start_node "$1"
    settled
    is "$pids_before" all_pids
}
for host in 4 2 1; do upgrade_node $host; done
has 'the upgrade waits for n3' exits 3 regrow deploy -C site
has 'the upgrade waits for n3' exits 3 regrow rollback --app site
has 'the upgrade waits for n3' exits 3 regrow app rm wiki --yes
upgrade_node 3
soon is 16 regrow kv get /regrow/format
soon is "$(regrow --version | cut -d' ' -f2)" node_versions
regrow deploy -C site --env-file site.env
regrow deploy -C wiki --dry-run
regrow deploy -C docs
has 'Nothing to do' regrow apply
is "$pids_before" all_pids
for app in site wiki blog docs; do end_load $app; done
check_new_releases

# The adopted data is protected.
posts=$(page blog)
mv files4/blog/shared/posts real-posts
mkdir files4/blog/shared/posts
regrow group restart blog
soon has 'replaced by an empty one' regrow status
mv -T real-posts files4/blog/shared/posts
soon is "$posts post" page blog
