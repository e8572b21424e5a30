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

unpack_archive
agent 1 --master-key master.key
soon is 16 regrow kv get /regrow/format
soon is two page site
soon is 'swordfish swordfish' page wiki
soon is 'post post' page blog
has 'Nothing to do' regrow apply --wait 1m
lacks unknown_records regrow status --json
is 'blog-0 wiki-web-0' adopted

ask deploy ls
ask deploy diff blog
ask rollback --app site --dry-run
ask rollback --app wiki --dry-run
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

regrow rollback --app site
is one page site
ask deploy -C wiki
is 'swordfish swordfish' page wiki
jq -s add responses >"$RESPONSES"
