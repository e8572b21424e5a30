#!/bin/bash
# Somebody else changes an app while its page is open. An outdated plan is refused, and a plan stays with its app when names change.
# The log gets the lines of a new group, and keeps a reader's place.
# shellcheck source=tests/backups/lib.sh disable=SC2119
. "$REPOSITORY/tests/backups/lib.sh"
# shellcheck source=tests/page/lib.sh
. "$REPOSITORY/tests/page/lib.sh"

own_node 1
cluster_spec ''
write_site shop
write_site blog
regrow deploy -C blog &>blog.log &
deploy
wait $!
regrow env set --app shop GREETING=hello
open_tunnel
play outdated-plans
play long-log
