#!/bin/bash
# A user without rights runs the example, and then gives it a domain with HTTPS.
# shellcheck source=tests/routes/lib.sh
. "$REPOSITORY/tests/routes/lib.sh"

mkdir home
chown nobody home
touch home/regrow
mount --bind "$(command -v regrow)" home/regrow
user=(setpriv --reuid nobody --regid nogroup --clear-groups env -C home -i "HOME=$PWD/home" PATH=/usr/bin ./regrow)
"${user[@]}" example .
start 1 up "${user[@]}" up
soon grep -q 'web .*serving .*http://127.0.0.1:8080 ' up.log
has 'hello from web-' curl -s 127.0.0.1:8080
exits 7 curl -s 10.77.0.1:8080

sed -i 's/domain: .*/domain: shop.localhost/' home/regrow.yaml
"${user[@]}" apply
soon has 'cannot listen on 127.0.0.1:443.*choose higher ports' "${user[@]}" status
sed -i 's/http: 8080/&, https: 8443/' home/regrow.yaml
"${user[@]}" apply --wait 1m
"${user[@]}" proxy ca >roots.pem
has 'hello from web-' curl -sSL shop.localhost:8080
is 600 stat -c %a home/.config/regrow/master.key
stop TERM up
is 0 count 1 haproxy
