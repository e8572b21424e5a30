#!/bin/bash
# In Chromium, a script's page loads files from its folder and from an allowed site. It can start no script and no job.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"
chmod 1777 .

status() { curl -s -o /dev/null -w '%{http_code}' "127.0.0.1:8500/cgi-bin/$1"; }

mkdir -p bin/css www
install /dev/stdin bin/page <<'END'
#!/bin/sh
printf 'Content-Type: text/html\n\n'
echo '<base href=/cgi-bin/styled/> <link rel=stylesheet href=css/own.css>'
echo '<img src=http://127.0.0.1:9001/allowed/logo.png> <img src=http://127.0.0.1:9001/other.png>'
echo '<img src=change> <img src=change/x.png> <link rel=stylesheet href=change> <link rel=prefetch href=change> <img src=/ansible/adhoc/>'
echo '<link rel=preload as=font crossorigin href=change> <script>location = "change"</script>'
END
printf '#!/bin/sh\ntouch ../changed\necho\n' | install /dev/stdin bin/change
echo '@import "http://127.0.0.1:9001/allowed/imported.css";' >bin/css/own.css
touch bin/settings.ini bin/.hidden.css
ln -s ../regrow.yaml bin/link.css
cat >regrow.yaml <<'END'
cluster: tools
scripts:
  styled: {folder: bin, assets: {folder: true, sites: ["http://127.0.0.1:9001/allowed/"]}}
  plain: {folder: bin}
jobs:
  ansible-adhoc: {exec: {command: ["true"]}}
END
start 1 www python3 -m http.server -d www 9001
agent 1
regrow apply
soon curl -fs 127.0.0.1:9001

HOME=$PWD timeout 60 chromium --headless --no-sandbox --disable-gpu --no-proxy-server --dump-dom \
    --host-resolver-rules='MAP * ~NOTFOUND, EXCLUDE 127.0.0.1' http://127.0.0.1:8500/cgi-bin/styled/page/below >chromium.log 2>&1
has allowed/imported.css cat www.log
has allowed/logo.png cat www.log
lacks other.png cat www.log
test ! -e changed
is '[]' regrow job runs --json
for path in plain/css/own.css styled/{settings.ini,.hidden.css,link.css}; do is 404 status "$path"; done

echo '--- an executable stylesheet is served, and a script of such a name runs'
echo 'p {}' | install /dev/stdin bin/unzipped.css
printf '#!/bin/sh\necho; echo made\n' | install /dev/stdin bin/made.css
is $'p {}\nmade' curl -fs 127.0.0.1:8500/cgi-bin/styled/{unzipped,made}.css

echo '--- the same script runs when it is called'
is 200 status styled/change
test -e changed

echo '--- a site cannot add to the policy'
sed -i 's|allowed/|; script-src *|' regrow.yaml
has 'is not the URL of a site' exits 2 regrow apply

echo '--- in a spec without assets, a script can be the source of an image'
sed -i '/^  styled:/d' regrow.yaml
regrow apply
soon curl -fs -H 'Sec-Fetch-Dest: image' 127.0.0.1:8500/cgi-bin/plain/change
