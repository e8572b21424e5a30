#!/bin/bash
# Downloads follow redirects and proxies. A password goes only to its own server, and is not shown. A download that breaks off is an error.
# shellcheck source=tests/delivery/lib.sh disable=SC2119
. "$REPOSITORY/tests/delivery/lib.sh"

server=$REPOSITORY/tests/python/download_server.py
for name in own other; do openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -keyout $name.key -out $name.pem; done
start 1 www python3 "$server" 8000
start 1 secure python3 "$server" 8443 own.pem own.key own.pem
soon curl -fs http://127.0.0.1:8000/file
soon curl -fsk https://127.0.0.1:8443/file
sum=$(echo library | sha256sum | cut -c-64)
get() {
    echo "{cluster: shop, builds: {x: {command: [cp, in, out], outputs: [out], downloads: {in: {url: '$1', sha256: '$sum'}}}}}" >regrow.yaml
    regrow build --cache "$(mktemp -d -p .)" "${@:2}"
}

has 'downloading http://127.0.0.1:8000/a.*x: built' get 'http://me:pa55w0rd@127.0.0.1:8000/a?http://127.0.0.1:8000/private'
fails 'the server answered 401' get 'http://me:pa55w0rd@127.0.0.1:8000/a?http://localhost:8000/b?/private'
fails 'cannot download http://127.0.0.1:8000/short: end of file' get http://127.0.0.1:8000/short
# Nothing listens on these ports, so only the proxy can answer.
proxy=http://me:pa55w0rd@127.0.0.1:8000
http_proxy=$proxy has 'x: built' get 'http://10.77.0.1:9/a?http://10.77.0.1:10/file'
ALL_PROXY=$proxy has 'x: built' get http://10.77.0.1:9/file
http_proxy=$proxy no_proxy=10.77.0.1 fails 'connection refused' get http://10.77.0.1:9/file
http_proxy=htp://127.0.0.1:8000 fails 'http_proxy is not valid' get http://10.77.0.1:9/file

# Certificates as OpenSSL makes them by default: a self-signed one that is marked as an authority's, and a client's in X.509 v1.
CURL_CA_BUNDLE=own.pem has 'x: built' get https://localhost:8443/file
CURL_CA_BUNDLE=other.pem fails 'invalid peer certificate' get https://localhost:8443/file
CURL_CA_BUNDLE='' fails 'invalid peer certificate' get https://localhost:8443/file
openssl req -new -key other.key -subj /CN=builder | openssl x509 -req -CA own.pem -CAkey own.key -out client.pem
has 'its answer is not a result' get http://127.0.0.1:8000/file --remote-cache https://localhost:8443 --tls-ca own.pem --tls-cert client.pem --tls-key other.key
