#!/bin/bash
# A machine of its own with Docker. Its paths are the same in every run, because a store has them in its records.
# shellcheck source=tests/delivery/lib.sh
. "$REPOSITORY/tests/delivery/lib.sh"
# shellcheck source=tests/released/apps_lib.sh
. "$REPOSITORY/tests/released/apps_lib.sh"

unpack_archive() {
    tar -xzf "$ARCHIVE"
    docker load <image.tar
    docker volume create wiki_pages
    cp -a pages/. /var/lib/docker/volumes/wiki_pages/_data
}

mkdir -p /var/lib/docker /opt/prod docker prod
mount -t tmpfs none /dev/shm
mount --bind docker /var/lib/docker
mount --bind prod /opt/prod
cd /opt/prod || exit
export REGROW_DATA=/opt/prod/n1 USER=ops
use_binary "$PROGRAM"
start 1 docker dockerd
soon docker version
