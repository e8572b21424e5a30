#!/bin/bash
# Opens the store in ARCHIVE. Its apps run with their data and secrets, and can be deployed and rolled back. The responses about
# them go to RESPONSES.
# shellcheck source=tests/released/apps_machine.sh
. "$REPOSITORY/tests/released/apps_machine.sh"

ask() { # WORD…
    local code=0
    regrow "$@" --json >response || code=$?
    jq -s --arg name "with apps: regrow $* --json" --argjson code $code '{($name): {exit: $code, answer: .}}' response >>responses
}

ask_record() { # KEY
    regrow kv get "/regrow/$1" --json | jq --arg name "with apps: /regrow/$1" '{($name): (.value | fromjson)}' >>responses
}

ask_api() { # PATH
    curl -fsS "127.0.0.1:8500$1" | jq --arg name "with apps: GET $1" '{($name): .}' >>responses
}

tar -xzf "$ARCHIVE"
docker load <image.tar
docker volume create wiki_pages
cp -a pages/. /var/lib/docker/volumes/wiki_pages/_data
agent 1 --master-key master.key
soon is two page site
soon is 'swordfish swordfish' page wiki
soon is 'post post' page blog
has 'Nothing to do' regrow apply --wait 1m
lacks unknown_records regrow status --json
[ -n "${REGROW_RECORD:-}" ] || is 'blog-0 wiki-web-0' adopted

ask deploy ls
ask deploy diff blog
ask deploy back site --dry-run
ask deploy back wiki --dry-run
ask deploy -C site --dry-run
ask deploy -C wiki --dry-run
ask secret ls
for path in /api/deploys /api/nodes/n1/drain /v1/catalog/services; do ask_api $path; done
for app in site wiki blog; do ask_record "desired/deploy/$app"; done
for group in site-web wiki-web blog; do
    ask_record "desired/group/$group"
    ask_record "desired/route/$group"
done
ask_record observed/data/blog-0
ask_record observed/data/wiki-web-0

regrow deploy back site --wait 1m
is one page site
ask deploy -C wiki
is 'swordfish swordfish' page wiki
jq -s add responses >"$RESPONSES"
