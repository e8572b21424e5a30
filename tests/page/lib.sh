#!/bin/bash
# The tunnel of `regrow ui`, the scenes of app.py, and small apps for them. Source it after the functions for nodes or machines.
PAGE_TESTS=$REPOSITORY/tests/page

open_tunnel() { # FLAG…: sets LINK
    rm -f ui.log
    start 1 ui regrow ui "$@"
    soon grep /ui/open ui.log
    LINK=$(grep /ui/open ui.log)
}

play() { /usr/bin/python3 "$PAGE_TESTS/app.py" "$1" "$LINK" "${@:2}"; } # SCENE ARGUMENT…

write_site() { # NAME [GROUP'S KEYS]
    mkdir -p "$1"
    cp "$PAGE_TESTS/server.pl" "$1"
    echo "{app: $1, groups: {web: {command: [perl, server.pl], check: /, domain: $1.test, drain: 0s, ${2:-}}}}" >"$1/regrow.yaml"
}
