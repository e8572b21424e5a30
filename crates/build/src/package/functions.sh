#!/bin/sh
# What the scripts of both formats do. These first lines are replaced for each app.
app='' user='' units=''

# An account that was made for a service: it is not a person's, and no group gives it further permissions.
is_service_account() {
    case $(id -Gn "$user") in "$user" | nogroup | nobody) ;; *) return 1 ;; esac
    [ "$(id -u "$user")" != 0 ] || return 1
    case $(getent passwd "$user") in */nologin | */false) return 0 ;; esac
    [ "$(id -u "$user")" -lt 1000 ]
}

# Before the first installation. Somebody else's account may have permissions and files that the app must not get.
check_user() {
    case $(getent passwd "$user" | cut -d: -f6) in '' | "/var/lib/$app") return ;; esac
    if is_service_account || [ "${REGROW_APP_USER-}" = "$user" ]; then
        echo "$app: runs as the existing user $user" >&2
        return
    fi
    echo "$app: this machine has a user $user already, with a login or other groups;" \
        "to run the app as that user, install with REGROW_APP_USER=$user in the environment, or pack it with --user" >&2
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
