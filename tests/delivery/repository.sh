#!/bin/bash
# A Django app with static files and a Node app with a build step are installed by apt from a signed repository, answer, and are
# upgraded. With REGROW_FULL the server is a clean Debian, and lintian reads the packages.
# shellcheck source=tests/delivery/lib.sh disable=SC2016,SC2119,SC2164
. "$REPOSITORY/tests/delivery/lib.sh"

export PIP_NO_INDEX=1 PIP_FIND_LINKS=$INSTALLED/app-wheels npm_config_offline=true
root=/
if [ -n "${REGROW_FULL:-}" ]; then
    root=$top/debian && mkdir debian layers/debian{,.work}
    mount -t overlay -o "lowerdir=$INSTALLED/debian,upperdir=$top/layers/debian,workdir=$top/layers/debian.work" none debian
    mount --rbind /dev debian/dev && mount -t proc none debian/proc
    test ! -e debian/usr/bin/python3 -a ! -e debian/usr/bin/node
else
    rm -rf /var/lib/apt/lists/* /var/lib/man-db/auto-update
fi
server() { chroot "$root" env -i PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive "$@"; }
update() {
    server apt-get -qq update --error-on=any --no-list-cleanup -o Dir::Etc::SourceList=sources.list.d/team.list -o Dir::Etc::SourceParts=- \
        -o Acquire::http::Proxy::127.0.0.1=DIRECT
}
apt() { server apt-get -qqy --no-install-recommends -o Acquire::http::Proxy::127.0.0.1=DIRECT -o Dpkg::Options::=--force-unsafe-io "$@" >>apt.log; }
publish() { regrow package "$1" --publish apt --keep 2 --version "${@:2}"; }
answers() { # APP PORT TEXT
    start 1 "$1" server PORT="$2" "$1" run web
    soon is "$3"$'\n200' curl -sL -w '%{http_code}' "127.0.0.1:$2"
}

cp -r "$REPOSITORY"/tests/delivery/apps/* .
python3 -V | cut -d' ' -f2 >guestbook/.python-version
(umask 077 && publish guestbook 9 --check / && publish dish 9 --check /)
is '' find apt ! -perm -o=r
has '^nodejs, npm, passwd, nodejs \(>= 18\)$' dpkg-deb --field apt/pool/dish_9_all.deb Depends
start 1 www python3 -m http.server -d apt 8001
soon curl -fs 127.0.0.1:8001/key.asc -o "$root/etc/apt/keyrings/team.asc"
echo 'deb [signed-by=/etc/apt/keyrings/team.asc] http://127.0.0.1:8001 ./' >"$root/etc/apt/sources.list.d/team.list"
update
apt install guestbook dish
answers guestbook 8002 first
answers dish 8003 'first soup in production'
kill "$(pgrep -f '^npm start')"
soon exits 7 curl -s 127.0.0.1:8003
fails 'denied' server guestbook run touch settings.py new

echo "--- an upgrade"
sed -i s/first/second/ guestbook/static/page.txt dish/server.js
fails 'published with other content' publish dish 9
publish guestbook 10
publish dish 10
update
apt install --only-upgrade guestbook dish
is visit sort -u "$root/opt/guestbook/uploads/visits"
answers guestbook 8004 second
answers dish 8005 'second soup in production'
has 'GET /.*by-hash/SHA256/[0-9a-f]* HTTP/1.1" 200' cat www.log

echo "--- the same source gives the same bytes, so it can be published again"
mkdir elsewhere && cp -r guestbook dish elsewhere
publish elsewhere/dish 10 --cache other-cache

echo "--- old versions leave, and neither another key nor a broken file changes anything"
regrow package dish --version 11 --format deb --no-check
regrow package dish_11_all.deb --publish apt --keep 2
is 'dish_10_all.deb dish_11_all.deb guestbook_10_all.deb guestbook_9_all.deb' xargs < <(ls apt/pool)
before=$(cat apt/{InRelease,key.asc})
mkdir small && mount -t tmpfs -o size=200k none small
regrow package dish_11_all.deb --publish small --sign-key other.key
fails 'signed with another key' regrow package dish_11_all.deb --publish apt --sign-key other.key
fails 'keep it outside' regrow package dish_11_all.deb --publish apt --sign-key apt/secret
head -c 100000 apt/pool/guestbook_9_all.deb >half.deb
fails 'dpkg-deb failed' regrow package half.deb --publish apt
is "$before" cat apt/{InRelease,key.asc}
fails 'No space left' regrow package apt/pool/guestbook_9_all.deb --publish small --sign-key other.key
is dish_11_all.deb ls -A small/pool
sed -i 's/^Acquire/Label: forged\n&/' apt/InRelease && touch -d '1 minute' apt/InRelease
fails BADSIG update

echo "--- apps that would not run"
sed -i 's/>=18/4.x/' dish/package.json
fails 'package.json asks for Node 4.x, but this machine has' publish dish 12
echo '{"scripts": {"start": "node none.js"}}' >dish/package.json
fails 'Cannot find module.*nothing was written' publish dish 12
echo 'require("net").connect(8001, "127.0.0.1")' >dish/none.js
has 'warning: .*ECONNREFUSED' publish dish 12
is_clean

[ -n "${REGROW_FULL:-}" ] || exit 0
publish elsewhere/guestbook 10 --cache other-cache
DISABLE_COLLECTSTATIC=1 fails 'answers 500' publish guestbook 11 --check /
exits 2 lintian --allow-root apt/pool/*_10_all.deb dish_11_all.deb >lintian.txt
is 'dir-or-file-in-opt' sort -u <(awk '$1 == "E:" {print $3}' lintian.txt)

echo "--- the same folders with regrow deploy"
export REGROW_DATA=$top/n1
agent 1
for app in guestbook dish; do
    regrow deploy -C elsewhere/$app --sandbox=false --domain $app.localhost
    has '^second' curl -fsSLk $app.localhost
done
