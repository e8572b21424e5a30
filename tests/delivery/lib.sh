#!/bin/bash
# Moves a script onto a machine of its own: what it installs or starts ends with it.
if [ $$ != 1 ]; then
    # From the mounts of the test, because those of `ip netns exec` have no control groups.
    exec nsenter --mount --target $PPID env -C "$PWD" unshare --pid --fork --kill-child --mount-proc bash "$0"
fi
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"
trap '[ $? = 0 ] || tail -n 15 "$top"/*.log || true; docker ps -aq 2>/dev/null | xargs -r docker rm -f >/dev/null || true' EXIT

top=$PWD
mkdir layers home
mount -t tmpfs none layers
for folder in etc opt usr var; do
    mkdir "layers/$folder" "layers/$folder.work"
    mount -t overlay -o "lowerdir=/$folder,upperdir=$top/layers/$folder,workdir=$top/layers/$folder.work" none "/$folder"
done
mount -t tmpfs -o mode=755 none /run
rm -rf /var/lib/regrow /etc/regrow
export CARGO_HOME=${CARGO_HOME:-$HOME/.cargo} RUSTUP_HOME=${RUSTUP_HOME:-$HOME/.rustup}
export HOME=$top/home REGROW_CACHE=$top/cache DOCKER_HOST=unix:///run/docker.sock PATH=$PATH:/sbin:/bin
unset REGROW_DATA SOURCE_DATE_EPOCH

start() { # HOST NAME COMMAND…
    "${@:3}" >>"$top/$2.log" 2>&1 &
    echo $! >"$top/$2.pid"
}

stop() { # SIGNAL NAME
    kill "-$1" "$(<"$top/$2.pid")" || true
    wait "$(<"$top/$2.pid")" || true
}

docker_with_base() { # A Docker that has python:3-slim
    mkdir -p /var/lib/docker
    mount -t tmpfs none /var/lib/docker
    start 1 docker dockerd
    soon docker version
    "$REPOSITORY/scripts/base-image.sh" python:3-slim
}

fails() { # PATTERN COMMAND…: it fails, and prints this
    local printed
    ! printed=$("${@:2}" 2>&1) || { echo "${*:2}: succeeded: $printed"; return 1; }
    [[ $printed =~ $1 ]] || { echo "${*:2}: printed '$printed', without '$1'"; return 1; }
}

runs() { # COMMAND LINE: a process has it
    pgrep -fx "$1" >/dev/null
}

is_clean() { # [CACHE]: no command has left a folder or a process
    is "" ls -A "${1:-$REGROW_CACHE}/work" && is "" find "$top" -xdev -name '.regrow-*' && ! runs 'sleep 7777' &&
        is "" find /sys/fs/cgroup -maxdepth 2 -name "${cgroup:-none}"
}

replica_cgroup() {
    pgrep -af dockerd | grep -o 'regrow-replica-[[:alnum:]]*' || true
}

killed() { # LINE COMMAND…: kill -9 for the command as soon as a process has this command line. Nothing may stay.
    start 1 killed "${@:2}"
    soon runs "$1"
    cgroup=$(replica_cgroup)
    stop KILL killed
    soon is_clean
}
