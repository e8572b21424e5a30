#!/bin/bash
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"

spec() { # GROUP_KEYS FLAG…: the instances of `web` print what is appended to the file `input`. Further sections come from stdin.
    touch input
    cat >regrow.yaml <<END
cluster: shop
groups:
  web: {provider: process, command: [tail, -n, "+1", -f, input], drain: 0s, $1}
jobs:
  report: {exec: {command: [echo, '{"rows":7}']}}
$(cat)
END
    regrow apply --wait 60s "${@:2}"
}

numbered() { seq -f '{"n":%.0f,"status":200}' "$1" "$2"; }
texts() { regrow logs --json --limit 100000 "$@" | jq -r .line; }
count() { regrow logs --json --histogram "$@" | jq -s 'map(.count) | add'; }
state() { regrow logs --status --json | jq -cr ".nodes.n1 | $1"; }
elastic() { curl -sf -u ops:correct-horse -H content-type:application/json "127.0.0.1:9200/$1" "${@:2}"; }

stored() { # INDEX: its documents
    elastic "$1/_refresh" -X POST >/dev/null
    elastic "$1/_search?size=10000" | jq -c '.hits.hits[]._source'
}

settings() { # INDEX: those that a bulk load changes
    elastic "$1/_settings?flat_settings=true" |
        jq -c '.[].settings | [."index.refresh_interval", ."index.number_of_replicas", ."index.translog.durability"]'
}

start_servers() {
    [ -e server.pem ] || openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=logs \
        -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE -keyout server.key -out server.pem
    start 1 servers python3 "$REPOSITORY/tests/logs/servers.py"
    [ -z "${REGROW_FULL:-}" ] || start_opensearch
    soon elastic ''
}

kill_servers() {
    stop KILL servers
    [ -z "${REGROW_FULL:-}" ] || stop KILL opensearch
}

start_opensearch() {
    local prefix home=$PWD/opensearch
    prefix=$(dirname "$(command -v opensearch)")/..
    [ -d "$home" ] || { cp -rL "$prefix/libexec/opensearch" "$home"; mkdir -p "$home"/{plugins,tmp}; chown -R nobody "$home"; }
    start 1 opensearch setpriv --reuid nobody env "OPENSEARCH_JAVA_HOME=$prefix/lib/jvm" "OPENSEARCH_TMPDIR=$home/tmp" \
        OPENSEARCH_JAVA_OPTS=-XX:TieredStopAtLevel=1 "$home/bin/opensearch" -E discovery.type=single-node \
        -E cluster.routing.allocation.disk.threshold_enabled=false
    elastic '_cluster/health?wait_for_status=yellow' --retry 240 --retry-delay 1 --retry-all-errors
}
