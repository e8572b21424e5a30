#!/bin/bash
# A tree of confd in the working directory.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"
mkdir conf.d templates

resource() { # NAME SOURCE SETTING…: it is written to ./NAME
    echo "$2" >"templates/$1.tpl"
    printf '%s\n' '[template]' "src = '$1.tpl'" "dest = '$PWD/$1'" "${@:3}" >"conf.d/$1.toml"
}

once() { regrow template run --confdir . --onetime "$@"; }
