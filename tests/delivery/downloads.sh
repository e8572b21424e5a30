#!/bin/bash
# Downloads follow redirects and proxies, and send a URL's password without showing it. One that breaks off is an error.
# shellcheck source=tests/delivery/lib.sh disable=SC2119
. "$REPOSITORY/tests/delivery/lib.sh"

start 1 www python3 "$REPOSITORY/tests/python/download_server.py"
soon curl -fs http://127.0.0.1:8000/file
sum=$(echo library | sha256sum | cut -c-64)
get() {
    echo "{cluster: shop, builds: {x: {command: [cp, in, out], outputs: [out], downloads: {in: {url: '$1', sha256: '$sum'}}}}}" >regrow.yaml
    regrow build --cache "$(mktemp -d -p .)"
}

has 'x: built' get http://127.0.0.1:8000/moved
has 'downloading http://127.0.0.1:8000/private.*x: built' get http://me:pa55w0rd@127.0.0.1:8000/private
fails 'cannot download http://127.0.0.1:8000/private: the server answered 401' get http://me:wrong@127.0.0.1:8000/private
fails 'cannot download http://127.0.0.1:8000/short: end of file' get http://127.0.0.1:8000/short
# Nothing listens on this port, so only the proxy can answer.
http_proxy=http://127.0.0.1:8000 has 'x: built' get http://10.77.0.1:9/file
ALL_PROXY=http://127.0.0.1:8000 has 'x: built' get http://10.77.0.1:9/file
http_proxy=http://127.0.0.1:8000 no_proxy=10.77.0.1 fails 'connection refused' get http://10.77.0.1:9/file
