#!/bin/bash
# Nodes and a client without any interpreter or compiler. Host 3 has the mirrors.
# shellcheck source=tests/workers/lib.sh
. "$REPOSITORY/tests/workers/lib.sh"
# shellcheck source=tests/builds/apps.sh
. "$REPOSITORY/tests/builds/apps.sh"
unset "${!PIP_@}"
MIRROR=http://10.77.0.3:8000
printf 'PIP_INDEX_URL=%s/pypi\nnpm_config_registry=%s\n' $MIRROR $MIRROR >mirrors.env

start_mirror() {
    start 3 mirror python3 "$REPOSITORY/tests/builds/mirror.py" 8000 "$CHANNEL" "$WHEELS" ${NPM_CACHE:+"$NPM_CACHE"}
    soon curl -fs $MIRROR/conda/noarch/repodata.json
}

remove_interpreters() {
    mkdir programs programs.work
    mount -t overlay none -o lowerdir=/usr/bin,upperdir=programs,workdir=programs.work /usr/bin
    rm -f /usr/bin/{python*,pip*,node,nodejs,npm,ruby*,bundle*,php*,go,java,cc,c++,gcc*,g++*,make}
    mount -t tmpfs none /usr/local/bin
    [ ! -e /usr/sbin/nginx ] || mount --bind /dev/null /usr/sbin/nginx
    hash -r
    exits 1 type -P python3 node ruby php go gcc
}

use_mirror() {
    echo "{cluster: prod, runtimes: {mirror: '$MIRROR/conda'}}" >regrow.yaml
    regrow apply
}

publish() { # FOLDER FLAG…: deploys it at FOLDER.localhost
    regrow deploy -C "$1" --domain "${1##*/}.localhost" --env-file mirrors.env "${@:2}"
}

layers() { # HOST: the number of its layers
    find "n$1/layers" -maxdepth 2 -name files | wc -l
}
