#!/bin/bash
# The files of a running SERVER, which Regrow cannot dump, are no backup. With `backup: stop` they are, and the server starts on them.
# shellcheck source=tests/backups/lib.sh disable=SC2016,SC2119
. "$REPOSITORY/tests/backups/lib.sh"

mongodb() {
    title=MongoDB
    command="[$(command -v mongod), --dbpath, $PWD/files, --nounixsocket, --port, '\${PORT}', --bind_ip, '\${ADDRESS}']"
}

opensearch() {
    local prefix home=$PWD/home
    prefix=$(dirname "$(type -P opensearch)")/..
    cp -rL "$prefix/libexec/opensearch" "$home"
    mkdir -p "$home"/{plugins,tmp}
    chown -R nobody "$home"
    title=Elasticsearch
    command="[env, OPENSEARCH_JAVA_HOME=$prefix/lib/jvm, OPENSEARCH_TMPDIR=$home/tmp, OPENSEARCH_JAVA_OPTS=-XX:TieredStopAtLevel=1,
        $home/bin/opensearch, -E, discovery.type=single-node, -E, path.data=$PWD/files, -E, 'http.port=\${PORT}', -E, 'http.host=\${ADDRESS}']"
}

apply() { # GROUP'S_KEYS
    cluster_spec "services: {db: {checks: [{tcp: true}]}},
        groups: {db: {service: db, user: nobody, command: $command, data: [$PWD/files], ${1-}}}"
    regrow status --wait 3m
}

chmod 755 .
own_disk 1 2g
own_node 1
"$SERVER"
apply
has "$title runs in .*backup: stop" exits 1 regrow backup now --group db

apply 'backup: stop'
regrow backup now --group db
regrow backup restore --group db --yes
regrow status --wait 3m
