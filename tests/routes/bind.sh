#!/bin/bash
# BIND with the zone example.com, which takes signed updates, as the resolver of all hosts.

name_server() { # HOST [LINE…]: with these records
    NAME_SERVER=$1
    mkdir zones
    tsig-keygen regrow >zones/regrow.key
    printf '%s\n' "\$TTL 2" '@ SOA ns hostmaster 1 60 60 600 600' '@ NS ns' "ns A 10.77.0.$1" "${@:2}" >zones/example.com
    cat >named.conf <<END
include "$PWD/zones/regrow.key";
options { directory "$PWD/zones"; pid-file none; session-keyfile none; recursion no; dnssec-validation no; };
controls {};
zone "example.com" { type primary; file "example.com"; update-policy { grant regrow zonesub A AAAA TXT; }; };
END
    echo 'hosts: files dns' >nsswitch.conf
    echo "nameserver 10.77.0.$1" >resolv.conf
    mount --bind resolv.conf /etc/resolv.conf
    start_name_server
}

start_name_server() {
    start "$NAME_SERVER" named named -g -n 1 -c "$PWD/named.conf"
    soon has hostmaster dig +short +time=1 "@10.77.0.$NAME_SERVER" example.com SOA
}

tsig_secret() {
    grep -oP 'secret "\K[^"]+' zones/regrow.key
}

points_to() { # NAME: the last numbers of its addresses, as `1 2 3`
    dig +short "@10.77.0.$NAME_SERVER" "$1.example.com" A | cut -d. -f4 | sort -n | xargs
}
