#!/bin/bash
# Writes and visits apps.

write() { # FILE TEXT
    mkdir -p "$(dirname "$1")"
    printf '%s\n' "${@:2}" >"$1"
}

visit() { # APP/PATH FLAG…
    get -k "https://${1/\//.localhost/}" "${@:2}"
}
