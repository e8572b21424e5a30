#!/bin/sh
# What the scripts of both formats do. These first lines are replaced for each app.
app='' user='' units=''

# Before the first installation. Somebody else's account may have rights and files that the app must not get.
check_user() {
    case $(getent passwd "$user" | cut -d: -f6) in '' | "/var/lib/$app") return ;; esac
    echo "$app: this machine has a user $user already; pack the app with --user, to choose that one or another" >&2
    exit 1
}

# With the sticky bit the app cannot replace a packed file, nor put a link where root will unpack the next version.
open_folders() {
    for folder in "$@"; do
        if [ "$(cd -P "/opt/$app/$folder" && pwd)" = "$(cd -P "/opt/$app" && pwd)${folder:+/}$folder" ] && [ -O "/opt/$app/$folder" ]; then
            chmod 1775 "/opt/$app/$folder"
            chgrp "$user" "/opt/$app/$folder"
        fi
    done
}

configure() {
    getent group "$user" >/dev/null || groupadd --system "$user"
    getent passwd "$user" >/dev/null ||
        useradd --system --gid "$user" --home-dir "/var/lib/$app" --shell /usr/sbin/nologin "$user"
    [ -d "/var/lib/$app" ] || install -d -o "$user" -g "$user" -m 750 "/var/lib/$app"
    [ -d "/etc/$app/conf.d" ] || install -d -g "$user" -m 750 "/etc/$app/conf.d"
    earlier=$(stat -c %G "/etc/$app/conf.d")
    if [ "$earlier" != "$user" ] && [ "$earlier" != root ] && [ "$(stat -Lc %U "/var/lib/$app")" = "$earlier" ]; then
        chown -hR --from="$earlier" "$user:$user" "/var/lib/$app/" "/opt/$app/"
        chgrp -hR "$user" "/etc/$app/conf.d"
    fi
    # People put passwords there.
    if [ -e "/etc/default/$app" ]; then
        chgrp "$user" "/etc/default/$app"
        chmod 640 "/etc/default/$app"
    fi
}

# Restarts what runs, and stops the types that the new version does not have. It starts nothing.
restart() {
    [ -d /run/systemd/system ] || return 0
    systemctl daemon-reload || true
    systemctl list-units --state=not-found --plain --no-legend "$app-*.service" |
        while read -r unit _; do systemctl stop "$unit" || true; done
    # shellcheck disable=SC2086 # several units
    systemctl try-restart $units || true
}

stop() {
    [ -d /run/systemd/system ] || return 0
    # shellcheck disable=SC2086 # several units
    systemctl disable --now $units || true
}
