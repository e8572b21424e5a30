#!/bin/bash
# Machines that have only sshd, with their files in m1, m2 … The script itself is the laptop, and host 1 its network.
# shellcheck source=tests/cluster/lib.sh
. "$REPOSITORY/tests/cluster/lib.sh"
trap '[ $? = 0 ] || tail -n 20 m*/sshd.log m*/var/lib/regrow/agent.log || true' EXIT
unset REGROW_DATA SSH_AUTH_SOCK
export XDG_CONFIG_HOME=$PWD/config

for key in host user; do ssh-keygen -q -t ed25519 -N '' -C test -f $key; done
echo "10.77.0.* $(<host.pub)" >known_hosts
printf 'IdentityFile %s\nUserKnownHostsFile %s\n' "$PWD/user" "$PWD/known_hosts" >ssh_config
mkdir bin
printf '#!/bin/sh\nexec /usr/bin/ssh -F %s "$@"\n' "$PWD/ssh_config" >bin/ssh
chmod +x bin/ssh
# The symbols are a large part of what is copied and hashed.
strip -o bin/regrow "$(command -v regrow)"
PATH=$PWD/bin:$PATH

boot() { # HOST…
    local host
    for host in "$@"; do
        # A killed sshd leaves the namespace before its socket closes, and the new one would fail to listen, with exit code 0.
        soon is '' on "$host" ss -Hltn 'sport = 22'
        on "$host" unshare --uts bash "$REPOSITORY/tests/cluster/boot.sh" "$PWD/m$host" "n$host"
        soon inside "$host" true
    done
}

inside() { # HOST COMMAND…
    ssh -o BatchMode=yes "root@10.77.0.$1" "${@:2}"
}
