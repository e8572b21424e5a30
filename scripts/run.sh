#!/bin/bash
# `make run`: starts one local node, and deploys examples/shop with its PostgreSQL. Ctrl-C stops everything, and keeps the data.
# Usage: scripts/run.sh REGROW
set -euo pipefail
cd "$(dirname "$0")/.."

if [ "$(id -u)" != 0 ]; then
    echo 'A sandbox and a database need an agent that runs as root.' >&2
    exec sudo scripts/run.sh "$@"
fi

regrow=$(realpath "${1:?the path of the binary}")
state=${EXAMPLE_FOLDER:-/var/lib/regrow-example}
url=https://shop.localhost:8443/
export REGROW_DATA=$state/node REGROW_MASTER_KEY_FROM=$state/master.key REGROW_CACHE=$state/cache

deploy_shop() {
    until "$regrow" status --all --wait 1m >/dev/null 2>&1; do
        kill -0 $$ 2>/dev/null || return 0
        sleep 0.2
    done
    "$regrow" deploy -C "$state/shop" || return
    "$regrow" proxy ca >"$state/ca.pem" || return
    cat <<END

The shop        $url
                curl --cacert $state/ca.pem $url
The web page    http://127.0.0.1:8500/
Commands        sudo $regrow --data $REGROW_DATA status

Press Ctrl-C to stop everything. The data stays in $state.
END
}

mkdir -p "$state"
rm -rf "$state/shop"
cp -r examples/shop "$state"
sed -i s/shop.example.com/shop.localhost/ "$state"/shop/{regrow.yaml,shop/settings.py}
[ -e "$REGROW_MASTER_KEY_FROM" ] || "$regrow" secret new-key "$REGROW_MASTER_KEY_FROM" >/dev/null 2>&1
[ -e "$state/regrow.yaml" ] || echo '{cluster: example, proxy: {address: 127.0.0.1, http: 8080, https: 8443}}' >"$state/regrow.yaml"

{ deploy_shop || "$regrow" down; } &
exec "$regrow" up "$state/regrow.yaml"
