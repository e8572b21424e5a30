#!/bin/bash
# An app, an ACME authority and clients for the tests of routes.
# shellcheck source=tests/cluster/lib.sh
. "$REPOSITORY/tests/cluster/lib.sh"
export REGROW_MASTER_KEY_FROM=$PWD/master.key CURL_CA_BUNDLE=$PWD/roots.pem
cp "$REPOSITORY"/tests/routes/*.py .

# This script has mounts of its own: names come from the file `hosts`, and HAProxy's files end with the test.
echo '127.0.0.1 localhost' >hosts
echo 'hosts: files' >nsswitch.conf
for file in hosts nsswitch.conf; do mount --bind $file /etc/$file; done
mount -t tmpfs tmpfs /dev/shm
if [ "${HAPROXY_FOLDER:-}" ]; then
    mount --bind "$HAPROXY_FOLDER/bin/haproxy" /usr/sbin/haproxy
    has "version ${HAPROXY_FOLDER##*-}[.]" haproxy -v
fi

get() { # URL FLAG…: from the proxy on host VIA, or on host 1
    curl -sSm 40 --connect-to "::10.77.0.${VIA:-1}:" "$@"
}

provider_api() { # DOMAIN: it points to host 2, and has the certificate api.pem from the authority ca.pem
    self_signed ca DNS:ca.test
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=api -CA ca.pem -CAkey ca.key \
        -addext "subjectAltName=DNS:$1" -addext basicConstraints=CA:FALSE -out api.pem -keyout api.key 2>/dev/null
    echo "10.77.0.2 $1" >>hosts
}

via() { # HOST COMMAND…
    VIA=$1 "${@:2}"
}

code() { # URL FLAG…
    get -o /dev/null -w '%{http_code}' "$@"
}

served_serial() { # DOMAIN
    openssl s_client -connect "10.77.0.${VIA:-1}:443" -servername "$1" </dev/null 2>/dev/null | openssl x509 -noout -serial
}

is_renewed() { # DOMAIN OLD_SERIAL
    local serial
    serial=$(served_serial "$1") && [ "$serial" != "$2" ]
}

loads() { # HOST: how often its HAProxy has loaded a configuration
    grep -c 'HAProxy serves' "n$1.log"
}

self_signed() { # NAME ALTERNATIVE_NAME [DAYS]: writes NAME.pem and NAME.key
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" -days "${3:-90}" \
        -addext "subjectAltName=$2" -out "$1.pem" -keyout "$1.key" 2>/dev/null
}

authority() { # HOST SECONDS [SETTINGS]: pebble, with certificates that last so long. To it, every name is host 1, unless AUTHORITY_DNS is a name server.
    [ -e pebble.pem ] || self_signed pebble "IP:10.77.0.$1"
    jq -n --argjson seconds "$2" --argjson more "${3:-null}" '{pebble: ({listenAddress: ":14000", managementListenAddress: ":15000", certificate: "pebble.pem",
        privateKey: "pebble.key", httpPort: 80, tlsPort: 443, certificateValidityPeriod: $seconds} + $more)}' >pebble.json
    [ -e dns.pid ] || [ "${AUTHORITY_DNS:-}" ] || start "$1" dns pebble-challtestsrv -defaultIPv4 10.77.0.1 -defaultIPv6 '' -http01 '' -https01 '' -tlsalpn01 ''
    start "$1" pebble env PEBBLE_VA_NOSLEEP=1 PEBBLE_AUTHZREUSE=0 pebble -config pebble.json -dnsserver "${AUTHORITY_DNS:-127.0.0.1:8053}"
    soon curl -fs --cacert pebble.pem "https://10.77.0.$1:15000/roots/0" -o root.pem
    cat root.pem >>roots.pem
}

orders() {
    grep -c 'Added order' pebble.log || true
}
