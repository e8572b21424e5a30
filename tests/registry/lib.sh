#!/bin/bash
# What the scripts of the registry share.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"

get() { curl -sS "localhost:8500/v1/$1" "${@:2}"; }
put() { get "$1" -X PUT --data-binary "${2:-}" "${@:3}"; }
index() { get "$1" -o /dev/null -w '%header{x-consul-index}'; }
register() { is '' put agent/service/register "$1"; }
session() { put session/create "$1" | cut -d '"' -f 4; }

lookup() { # NAME OPTION…: the sorted answers on one line
    dig +short +tries=1 +timeout=2 @127.0.0.1 -p 8600 "$@" | sort | xargs
}

# BIND on port 53, with the zone `example` of its own.
start_bind() {
    regrow dns setup bind --write=regrow.conf
    printf '%s\n' '@ 60 SOA ns root 1 1 1 1 1' '@ 60 NS ns' 'ns 60 A 10.0.0.53' >example.zone
    cat >named.conf <<END
options {
    directory "$PWD"; pid-file none; session-keyfile none; validate-except { "consul"; "regrow"; };
    forward only; forwarders { 127.0.0.1 port 1; };
};
controls { };
zone "example" { type primary; file "example.zone"; };
include "regrow.conf";
END
    start 1 named named -g -n 1 -c named.conf
    soon is 10.0.0.53 lookup ns.example -p 53
}
