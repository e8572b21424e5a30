#!/bin/bash
# The install script and the .deb each give a Regrow that runs the example. The script installs nothing from a damaged download.
# shellcheck source=tests/backups/machines.sh
. "$REPOSITORY/tests/backups/machines.sh"
# shellcheck source=tests/servers/servers.sh
. "$REPOSITORY/tests/servers/servers.sh"

fetch() { inside "$1" "python3 -c 'import sys, urllib.request as r; sys.stdout.buffer.write(r.urlopen(\"$2\").read())'"; } # HOST URL

serve_web
make_release
for host in 2 3; do
    rent_server $host debian-1$host
    inside $host 'apt-get -q update && apt-get install -qy --no-install-recommends haproxy && systemctl disable --now haproxy' &>>boot.log
done

echo '--- the script, on the laptop'
install=(sh web/release/install.sh --prefix "$PWD/laptop")
archive=$(echo web/release/regrow-*.tar.gz)
cp "$archive" whole
echo >>"$archive"
has 'is damaged.*nothing was installed' exits 1 "${install[@]}"
has 'cannot fetch SHA256SUMS' exits 1 "${install[@]}" --from $WEB/missing
has 'use https' exits 1 "${install[@]}" --from http://10.77.0.1.example.test/release
mkdir empty && touch empty/SHA256SUMS
has 'has no checksums' exits 1 "${install[@]}" --from empty
is '' find laptop -type f
mv whole "$archive"
sed -i 's/$/ \r/' web/release/SHA256SUMS
has 'Installed regrow .*PATH' "${install[@]}"
is $WEB/release cat laptop/share/regrow/release

echo '--- the script, from a folder and as a user'
for host in 2 3; do cp -r web/release m$host/srv; done
inside 2 useradd -m user
inside 2 "su - user -c 'sh /srv/release/install.sh --from /srv/release && .local/bin/regrow example shop'"
inside 2 systemd-run --uid user --working-directory /home/user/shop /home/user/.local/bin/regrow up
soon has 'web-' fetch 2 http://127.0.0.1:8080/

echo '--- the package'
inside 3 'apt-get install -qy /srv/release/regrow_*.deb && regrow example shop && cd shop && regrow apply --wait 1m'
soon has 'web-' fetch 3 http://127.0.0.1:8080/
