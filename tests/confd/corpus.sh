#!/bin/bash
# Forty configurations come out byte for byte as with confd. The expected files were written by confd at commit 919444e.
# shellcheck source=tests/confd/lib.sh
. "$REPOSITORY/tests/confd/lib.sh"

corpus=$REPOSITORY/tests/confd/corpus
mkdir expected out
# A line `==> PATH <==` starts a file.
awk '/^==> .* <==$/ { close(file); file = $2; next } { print >file }' "$corpus"/*.txt
expected=(expected/*)
is 40 echo "${#expected[@]}"

SHOP_ADDRESS=10.3.0.2 SHOP_ZONE='' once --backend file --file "$corpus/values.yaml"
diff -ru expected out
