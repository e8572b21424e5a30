#!/bin/bash
# Bare machines for an app with databases. The script is the laptop, and its host 1 has the mirrors.
# shellcheck source=tests/backups/machines.sh
. "$REPOSITORY/tests/backups/machines.sh"
MIRROR=http://10.77.0.1:8000
TOP=$PWD
trap '[ $? = 0 ] || show_cluster' EXIT

show_cluster() {
    timeout 20 regrow status || true
    timeout 20 regrow logs --limit 80 || true
    tail -n 20 "$TOP"/m?/var/lib/regrow/agent.log || true
}

start_mirror() {
    start 1 mirror python3 "$REPOSITORY/tests/builds/mirror.py" 8000 "$CHANNEL" "${WHEELS-}"
    soon curl -fs $MIRROR/conda/noarch/repodata.json
}

create_cluster() { # HOST…: of machines that run
    regrow cluster create --cluster prod "${@/#/root@10.77.0.}"
    echo "{cluster: prod, runtimes: {mirror: '$MIRROR/conda'}}" >regrow.yaml
    regrow apply
}

idle_app() { # DATABASES: writes ./shop, an app that only has the URLs, and changes into it
    mkdir shop
    cd shop || return
    printf 'app: shop\ngroups:\n  web: {command: [sleep, infinity]}\n' >regrow.yaml
    [ $# = 0 ] || echo "databases: $1" >>regrow.yaml
}

within() { # MINUTES COMMAND…
    local minute
    for ((minute = 1; minute < $1; minute++)); do soon "${@:2}" >/dev/null 2>&1 && return; done
    soon "${@:2}"
}
patiently() { within 3 "$@"; }
sql() { regrow db shell -- -qAtX -v ON_ERROR_STOP=1 -c "$1" </dev/null; }
database() { regrow db ls --json | jq -er ".[] | select(.name == \"${2:-db}\") | $1"; } # FILTER [NAME]
members() { regrow status --json | jq -er "[.groups[] | select(.name == \"shop-${2:-db}\").instances[]] | $1"; } # FILTER [NAME]
primary_host() { members '.[] | select(.role == "primary").node[1:]' "$@"; }
generation() { regrow kv ls /databases/shop-db/patroni/ | grep -oP 'generation-\w+(?=/leader$)'; }
is_whole() { is 'primary replica replica' members 'map(select(.healthy).role) | sort | join(" ")' "$@"; }

# shellcheck disable=SC2016 # the instance expands it
as_app() { regrow shell web -- sh -c 'psql -qAtX "$DATABASE_URL" -c "$0"' "$1" </dev/null; } # SQL

unplug() { on "$1" iptables -t raw -I OUTPUT -j DROP; } # HOST: its kernel must close no connection
plug() { on "$1" iptables -t raw -F; }

signal_replicas() { # SIGNAL PRIMARY_HOST: to Patroni and PostgreSQL on the others of three machines
    local other
    for other in 2 3 4; do [ $other = "$2" ] || inside $other "pkill -$1 -f '^(/runtime/p|postgres: )'"; done
}

signal_all() { # SIGNAL HOST: to each process of that machine
    nsenter "--pid=/proc/$(<"$TOP/m$2.pid")/ns/pid_for_children" kill "-$1" -- -1
}
