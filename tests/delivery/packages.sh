#!/bin/bash
# Packages of a Python and a Node app with their dependencies: the same bytes each time, and their life under dpkg and rpm.
# shellcheck source=tests/delivery/lib.sh disable=SC2016,SC2119,SC2164
. "$REPOSITORY/tests/delivery/lib.sh"

mkdir -p 'one place/Py_Shop/wheels' wheel/greeting-1.dist-info && cd wheel
echo 'def main(): print("hello from a wheel")' >greeting.py
printf 'Metadata-Version: 2.1\nName: greeting\nVersion: 1\n' >greeting-1.dist-info/METADATA
printf 'Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n' >greeting-1.dist-info/WHEEL
printf '[console_scripts]\ngreet = greeting:main\n' >greeting-1.dist-info/entry_points.txt
: >greeting-1.dist-info/RECORD
python3 -m zipfile -c '../one place/Py_Shop/wheels/greeting-1-py3-none-any.whl' greeting.py greeting-1.dist-info
cd '../one place/Py_Shop'
printf './wheels/greeting-1-py3-none-any.whl\r\n' >requirements.txt
printf '\xef\xbb\xbfweb: echo "$PORT it'\''s 100%%"\r\n# A comment\r\nworker: A=b sleep 7777\r\nrelease: id -un && printenv PORT\r\n' >Procfile
echo 'PASSWORD=secret' | tee .env .env.local >.npmrc && echo notes >'notes 100%.txt' && echo log >debug.log && printf '*.log\r\n' >.slugignore
ln -s /var/lib/py-shop data
cd "$top"

regrow package 'one place/Py_Shop' --version v1.0.0-rc1 --out first
(umask 077 && cp -r 'one place/Py_Shop' other && TZ=Asia/Tokyo regrow package other --name py-shop --version 1.0.0~rc1 \
    --out second --cache 'another cache')
diff -r first second
echo 'cluster: shop
builds:
  pack:
    command: [regrow, package, other, --name, py-shop, --version, 1.0.0-rc1, --out, third]
    inputs: [other]
    programs: [python3, dpkg-deb, rpmbuild]
    outputs: [third]' >regrow.yaml
regrow build
diff -r first third
is 'python3, passwd' dpkg-deb --field first/py-shop_1.0.0~rc1_all.deb Depends
lacks '\.env|npmrc|debug.log' dpkg-deb --contents first/*.deb
printf 'web: echo two\n' >other/Procfile
regrow package other --name py-shop --version 1.0.0 --out second

mkdir -p /run/systemd/system
printf '#!/bin/sh\necho "$*" >>%s/calls\n' "$top" >/usr/bin/systemctl
life() { # The commands that install the first version, upgrade to the second, and remove it
    $1
    systemd-analyze verify --man=no /usr/lib/systemd/system/py-shop*.service
    is $'py-shop-web.service\npy-shop-worker.service\npy-shop.service' bash -c 'cd /usr/lib/systemd/system; LC_ALL=C ls py-shop*'
    is notes cat '/opt/py-shop/notes 100%.txt'
    is /var/lib/py-shop readlink /opt/py-shop/data
    is 'hello from a wheel' py-shop run greet
    is "6000 it's 100% a  b" py-shop run web 'a  b'
    is $'py-shop\n6200' py-shop run release
    PORT=80 is "80 it's 100%" py-shop run web
    start 1 worker py-shop run worker
    soon is "$(<worker.pid)" pgrep -fx 'sleep 7777'
    stop TERM worker
    echo 'PORT=7000' >>/etc/default/py-shop
    printf "it's \$(secret)\r\n" | py-shop config:set TOKEN
    is $'PORT=7000\nTOKEN=it\'s $(secret)' py-shop config
    fails 'cannot read its settings' setpriv --reuid 65534 --regid 65534 --clear-groups py-shop config
    is "" exits 2 setpriv --reuid 65534 --regid 65534 --clear-groups grep -rs . /etc/default/py-shop /etc/py-shop
    : >calls
    $2
    is two py-shop run web
    is 7000 py-shop config:get PORT
    has '^try-restart py-shop.service' tail -n 1 calls
    is "" exits 1 grep -E 'stop|disable' calls
    $3
    has 'disable --now py-shop.service py-shop-web.service' cat calls
    [ ! -e /opt/py-shop ]
}
life 'dpkg -i first/*.deb' 'dpkg -i second/*1.0.0_all.deb' 'dpkg --purge py-shop'
[ ! -e /etc/py-shop ]
life 'rpm -i --nodeps first/*.rpm' 'rpm -U --nodeps second/*1.0.0-1*.rpm' 'rpm -e py-shop'

# Node, with a build script, a dependency that only the build has, and its own runtime.
mkdir -p front/{left,tool} runtime/bin && cd front
echo '{"name": "left", "version": "1.0.0"}' >left/package.json && echo 'module.exports = "padded"' >left/index.js
echo '{"name": "tool", "version": "1.0.0"}' >tool/package.json && echo 'console.log("built")' >tool/index.js
tar -czf left.tgz left && tar -czf tool.tgz tool && rm -r left tool
echo '{"version": "2.1.0", "scripts": {"build": "node node_modules/tool >page"},
  "dependencies": {"left": "file:left.tgz"}, "devDependencies": {"tool": "file:tool.tgz"}}' >package.json
echo "web: node -p 'require(\"left\") + process.env.PINNED' && cat page && ls node_modules" >Procfile
cd .. && printf '#!/bin/sh\nPINNED=1 exec /usr/bin/node "$@"\n' >runtime/bin/node && chmod +x runtime/bin/node
printf '#!%s/runtime/bin/node\nconsole.log(process.env.PYTHONTZPATH)\n' "$top" | install /dev/stdin runtime/bin/zones
mkdir -p runtime/share/zoneinfo
is ./front_2.1.0_all.deb bash -c 'regrow package front --format deb --runtime runtime 2>/dev/null'
is passwd dpkg-deb --field front_2.1.0_all.deb Depends
dpkg -i front_2.1.0_all.deb
is $'padded1\nbuilt\nleft' front run web
rm -r runtime
has /opt/front/.runtime/share/zoneinfo front run zones

echo '{"scripts": {"build": "sleep 7777"}}' >front/package.json
killed 'sleep 7777' regrow package front --out killed
[ ! -e killed ]
fails 'not the version' regrow package front --version '1
Depends: x'
fails 'cannot name a package' regrow package front --name 'a;b'
touch front/bun.lock
fails 'bun.lock' regrow package front
ln -s ../other front/shared
fails 'leads out of front' regrow package front --no-install
printf 'web node\n' >front/Procfile
fails 'line 1 is not' regrow package front
mv front/Procfile front/Procfile.txt
fails 'rename Procfile.txt' regrow package front
echo '{"a": 1,}' >front/package.json
fails 'not JSON: trailing comma' regrow package front

# A key would become readable for all.
mkdir "$top/keyed" && cd "$top/keyed"
echo 'web: true' >Procfile && chmod 644 Procfile && install -m 600 Procfile signing.key
fails 'only its owner may read .signing.key' regrow package . --format deb --out "$top/keyed-out"
regrow package . --format deb --out "$top/keyed-out" --exclude signing.key

# An app gets a person's or a privileged account only on request. Its data follows it to another user.
rm signing.key && echo 'job: id -un' >Procfile
install_as() { dpkg -i "$(regrow package . --format deb --name "$@")"; }
install_as backup --user backup
backup config:set A=1
backup run touch /var/lib/backup/data
install_as backup
is app-backup backup run job
backup run sh -c 'echo $A >/var/lib/backup/data'
useradd deploy
fails 'has a user deploy already.*REGROW_APP_USER=deploy' install_as deploy
REGROW_APP_USER=deploy install_as deploy
is deploy deploy run job
useradd --system --home-dir /srv/billing --groups adm billing
fails 'has a user billing already' install_as billing
usermod --groups '' billing
has 'runs as the existing user billing' install_as billing
is billing billing run job

# The servers may have a module or a program that the app does not declare.
mkdir "$top/site"
pack_site() { regrow package "$top/site" --format deb --no-install --out "$top/site-out" "$@"; }
for command in /srv/tools/serve 'node app.js' 'SETTINGS=site_settings python3 app.py'; do
    echo "web: $command" >"$top/site/Procfile"
    echo 'require("/etc/site/settings")' >"$top/site/app.js"
    echo 'import site_settings' >"$top/site/app.py"
    has 'warning: in a trial' pack_site
done
fails 'site_settings.*nothing was written' pack_site --check /
echo 'Site-Settings==1.0' >"$top/site/requirements.txt"
fails 'site_settings.*nothing was written' pack_site

# Only the server of Next.js itself refuses the default port.
install -D /dev/null node_modules/next/dist/lib/helpers/get-reserved-port.js
echo '{"scripts": {"start": "echo next start $PORT", "own": "echo $PORT"}}' >package.json
echo 'job: npm -s start' >Procfile
install_as pages --no-install
is 'next start 3000' pages run job
echo 'job: npm -s run own' >Procfile
install_as pages --no-install
is 6000 pages run job
