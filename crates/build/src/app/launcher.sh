#!/bin/sh
# Runs and configures an app that was packed by Regrow.
set -eu
app='' user='' types='' place='' line='' # Replaced for each app.

fail() {
    echo "$app: $1" >&2
    exit 2
}

# Exports the settings. A PORT of the caller is used as it is; one in the settings is that of the first process type.
load() {
    given=${PORT-}
    unset PORT
    [ ! -d "/etc/$app/conf.d" ] || [ -r "/etc/$app/conf.d" ] || fail "cannot read its settings: run it as root or as $user"
    set -a +u
    for file in "/etc/default/$app" "/etc/$app/conf.d"/*; do
        case $file in *~ | *.dpkg-* | *.rpmnew | *.rpmsave) continue ;; esac
        [ -e "$file" ] || continue
        # Without the line ends and the byte-order mark of Windows.
        text=$(sed '1s/^\xef\xbb\xbf//; s/\r$//' "$file")
        eval "$text"
    done
    unset file text
    set +a -u
    export PORT="${given:-$((${PORT:-6000} + 100 * ${place:-0}))}"
}

run() {
    [ $# -gt 0 ] || fail "name a process type ($types) or a command"
    if process "$1"; then
        shift
        [ $# = 0 ] || line="$line \"\$@\""
        set -- /bin/sh -c "$line" "$app" "$@"
    fi
    set -- "/opt/$app/.regrow-run" "$@"
    # Files of all versions have the same time, so Python would take old bytecode for current.
    export PYTHONDONTWRITEBYTECODE=1
    unset PYTHONPATH
    account=$user
    load
    cd "/opt/$app"
    if [ -d "/var/lib/$app" ] && [ "$(command -p id -u || echo 0)" = 0 ]; then
        export HOME="/var/lib/$app" USER="$account"
        exec setpriv --reuid "$account" --regid "$account" --init-groups "$@"
    fi
    exec "$@"
}

check_name() {
    case $1 in '' | [0-9]* | *[!A-Za-z0-9_]*) fail "'$1' is not the name of a variable" ;; esac
}

# Without a value it reads one from standard input, where other users cannot see it.
set_value() {
    name=${1%%=*}
    check_name "$name"
    if [ "$name" = "$1" ]; then value=$(sed 's/\r$//'); else value=${1#*=}; fi
    new=$(mktemp "/etc/$app/conf.d/.XXXXXX")
    printf "%s='%s'\n" "$name" "$(printf %s "$value" | sed "s/'/'\\\\''/g")" >"$new"
    chgrp "$user" "$new"
    chmod 640 "$new"
    mv "$new" "/etc/$app/conf.d/$name"
}

verb=${1-}
[ $# = 0 ] || shift
case $verb in
run) run "$@" ;;
config)
    load
    # shellcheck disable=SC2013 # names are words
    for name in $(cat "/etc/default/$app" "/etc/$app/conf.d"/* 2>/dev/null |
        sed -n 's/^\(export \)\{0,1\}\([A-Za-z_][A-Za-z0-9_]*\)=.*/\2/p' | sort -u); do
        ! value=$(printenv "$name") || printf '%s=%s\n' "$name" "$value"
    done
    ;;
config:get)
    check_name "${1-}"
    load
    printenv "$1"
    ;;
config:set)
    [ $# -gt 0 ] || fail "write config:set NAME=VALUE"
    for pair in "$@"; do set_value "$pair"; done
    ;;
config:unset)
    check_name "${1-}"
    rm -f "/etc/$app/conf.d/$1"
    ;;
logs)
    for type in $types; do set -- --unit "$app-$type.service" "$@"; done
    exec journalctl "$@"
    ;;
restart) exec systemctl restart "$app.service" ;;
*)
    fail "usage:
  $app run TYPE|COMMAND [ARGUMENT...]   types: $types
  $app config | config:get NAME | config:set NAME[=VALUE]... | config:unset NAME
  $app logs [OPTION of journalctl...]
  $app restart"
    ;;
esac
