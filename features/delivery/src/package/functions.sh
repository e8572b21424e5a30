#!/bin/sh
# What the scripts of both formats do. These first lines are replaced for each app.
app='' units=''

configure() {
    getent group "$app" >/dev/null || groupadd --system "$app"
    getent passwd "$app" >/dev/null ||
        useradd --system --gid "$app" --home-dir "/var/lib/$app" --shell /usr/sbin/nologin "$app"
    [ -d "/var/lib/$app" ] || install -d -o "$app" -g "$app" -m 750 "/var/lib/$app"
    [ -d "/etc/$app/conf.d" ] || install -d -g "$app" -m 750 "/etc/$app/conf.d"
    # People put passwords there.
    if [ -e "/etc/default/$app" ]; then
        chgrp "$app" "/etc/default/$app"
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
