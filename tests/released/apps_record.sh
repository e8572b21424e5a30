#!/bin/bash
# Deploys the apps with the release PROGRAM, and saves its store and their files in ARCHIVE. Its keys protect nothing else.
# shellcheck source=tests/released/apps_machine.sh
. "$REPOSITORY/tests/released/apps_machine.sh"

import_image
write_apps n1 n1-apps/blog
regrow secret new-key master.key
agent 1 --master-key master.key
deploy_apps
deploy_further_apps
# As at a power failure: nothing is closed in order.
stop KILL n1
docker save empty:1 >image.tar
cp -a /var/lib/docker/volumes/wiki_pages/_data pages
tar -czf "$ARCHIVE" --format=posix n1/{store,uploads,agent.id,data-slots.json} n1-apps master.key image.tar pages regrow.yaml site wiki blog docs site.env
