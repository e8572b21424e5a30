#!/bin/bash
# An agent's cache over HTTP: Bazel's protocol, who may write, and builds on other machines.
# shellcheck source=tests/delivery/lib.sh disable=SC2016,SC2119,SC2164
. "$REPOSITORY/tests/delivery/lib.sh"

export REGROW_DATA=$PWD/n1
url=http://127.0.0.1:8500/cache
code() { curl -s -o /dev/null -w '%{http_code}' "$@"; }
agent 1
head -c 12000000 /dev/urandom >blob
hash=$(sha256sum <blob | cut -c-64) && key=${hash//?/1}
# An ActionResult with the file `f`, which has this hash and 5 bytes.
printf '\x12\x49\x0a\x01f\x12\x44\x0a\x40%s\x10\x05' "$hash" >result

is 200 code "$url/cas/$(sha256sum </dev/null | cut -c-64)"
is 404 code -I "$url/cas/$hash"
is 400 code -T result "$url/cas/$hash"
is 400 code -T blob "$url/cas/..%2F..%2Fx"
echo garbage | is 400 code -T - "$url/ac/$key"
is 200 code -T result "$url/ac/$key"
is 404 code "$url/ac/$key" # Its blob is missing.
is 200 code -T blob "$url/cas/$hash"
curl -fs "$url/cas/$hash" | cmp - blob
curl -fs "$url/ac/$key" | cmp - result
has 'content-length: 12000000' curl -sI "$url/cas/$hash"
is 403 setpriv --reuid 65534 curl -s -o /dev/null -w '%{http_code}' "$url/ac/$key"
is 403 setpriv --reuid 65534 curl -s -o /dev/null -w '%{http_code}' -T result "$url/ac/$key"

# A kill in the middle of an upload, and a full disk, store nothing.
start 1 upload curl -s --limit-rate 100k -T blob "$url/cas/$key"
soon has . ls -A n1/cache/uploads
stop KILL n1
regrow init --node n1 --address 127.0.0.1
agent 1
is "" find n1/cache -type f -not -name "$hash" -not -name "$key"
url=https://127.0.0.1:8500/cache
export REGROW_TLS_CA=$PWD/n1/keys/ca.pem
regrow token create builder --role operator --kind cache >builder.token
regrow token create developer --role reader --kind cache >developer.token
regrow token create jobs --role operator --kind job >jobs.token
as() { code --cacert "$REGROW_TLS_CA" -u "any:$(<"$1.token")" "${@:2}"; }
is 403 as jobs -T result "$url/ac/$key"
is 403 as builder "${url%/cache}/api/jobs"
mount -t tmpfs -o size=1m,mode=700 none n1/cache
has '503|100|000' as builder -T blob "$url/cas/$hash"
soon is "" find n1/cache -type f
umount n1/cache

cat >regrow.yaml <<'EOF2'
cluster: shop
builds:
  stamp: {command: [sh, -c, "date +%N >stamp"], outputs: [stamp]}
EOF2
machine() { regrow build --data none --cache "$1" --remote-cache "$url" --token-file "$2.token" "${@:3}"; }
has 'may not write.*stamp: built' machine a developer --upload
has 'stamp: built' machine b builder --upload
first=$(<stamp) && rm stamp
is 'stamp: cached' machine c developer
is "$first" cat stamp
# A damaged or absent remote cache only costs time.
for blob in n1/cache/cas/*; do echo damage >>"$blob"; done
has 'warning: .*its SHA-256 is.*stamp: built' machine d developer
has 'damaged.*stamp: built' machine repairs builder --upload
is 'stamp: cached' machine repaired developer
stop TERM n1
has 'warning: going on without.*stamp: built' machine e developer
url=http://127.0.0.1:8500/cache fails 'without TLS' machine f developer
