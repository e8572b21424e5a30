#!/bin/bash
# Builds: what is cached, what a sandbox shows, what is refused, and what a kill leaves.
# shellcheck source=tests/delivery/lib.sh disable=SC2016,SC2119,SC2164
. "$REPOSITORY/tests/delivery/lib.sh"

states() { regrow build --json "$@" 2>/dev/null | jq -r 'map("\(.name)=\(.state)") | join(" ")'; }
spec() { printf '\xef\xbb\xbfcluster: shop\r\nbuilds:\r\n  %s\r\n' "$1" >one.yaml; }
one() { spec "$1" && regrow build -f one.yaml; }

mkdir -p 'a project/src' www && cd 'a project'
echo one >src/a.txt && echo private >undeclared.txt && echo library >../www/lib.txt
start 1 www python3 -m http.server -d ../www 8000
soon curl -fs http://127.0.0.1:8000/lib.txt
sum=$(sha256sum <../www/lib.txt | cut -c-64)
cat >regrow.yaml <<EOF2
cluster: shop
builds:
  count:
    needs: [join]
    command: [sh, -c, 'wc -l <src/gen/all >lines']
    outputs: [lines]
  join:
    command: [sh, -c, 'cat src/*.txt vendor/lib.txt >src/gen/all; echo "\$FLAVOUR \${#TOKEN}\$OTHER" >>src/gen/all']
    inputs: [src]
    exclude: ["*.log"]
    downloads: {vendor/lib.txt: {url: "http://127.0.0.1:8000/lib.txt", sha256: "$sum"}}
    variables: [FLAVOUR]
    secrets: [TOKEN]
    outputs: [src/gen/all]
EOF2
export FLAVOUR=plain TOKEN=hunter2 OTHER=leak
is "join=would-run count=would-run" states --dry-run
is "join=built count=built" states
is $'one\nlibrary\nplain 7' cat src/gen/all
is $'join: cached\ncount: cached' regrow build
is "" exits 1 grep -rl hunter2 "$REGROW_CACHE"

# Times, the folder, excluded files and secrets are no inputs. Outputs come back, and the download is kept.
stop TERM www
rm -r src/gen lines && touch src/a.txt src/new.log && cp -r . ../copy && cd ../copy/src
TOKEN=other is "join=cached count=cached" states
cd ..
is 3 cat lines
# Content, modes, new files and variables are. A result that is the same as before does not spread.
FLAVOUR=sweet is "join=built count=built" states
chmod +x src/a.txt
is "join=built count=cached" states
echo two >src/b.txt
is "join=built count=built" states
is "join=built" states join --force
for blob in "$REGROW_CACHE"/cas/*; do cmp -s "$blob" ../www/lib.txt || echo damage >>"$blob"; done
is "join=built count=built" states
is 4 cat lines

# What is not declared is not there.
fails 'undeclared.txt: No such file.*declare it in `inputs`' one 'x: {command: [cat, undeclared.txt], inputs: [src]}'
fails 'No such file' one "x: {command: [cat, '$PWD/undeclared.txt']}"
ln -s ../undeclared.txt src/link
fails 'No such file' one 'x: {command: [cat, src/link], inputs: [src]}'
fails 'python3: not found' one 'x: {command: [sh, -c, "python3 -V"]}'
has 'Python 3' one 'x: {command: [sh, -c, "python3 -V"], programs: [python3]}'
fails 'Read-only' one 'x: {command: [touch, /usr/lib/x]}'
start 1 www python3 -m http.server -d ../www 8000
soon curl -fs http://127.0.0.1:8000/lib.txt
fails 'onnect' one 'x: {command: [curl, -sS, "http://127.0.0.1:8000/lib.txt"]}'
has library one 'x: {command: [curl, -sS, "http://127.0.0.1:8000/lib.txt"], sandbox: network}'
has private one 'x: {command: [cat, undeclared.txt], sandbox: none}'

# What no build has made is never destroyed, and nothing is written through a link.
mkdir notes ../outside && echo mine >notes/todo && ln -s ../outside away
for _ in 1 2; do one 'x: {command: [mkdir, notes], outputs: [notes]}'; done
is mine cat .regrow-replaced/*/notes/todo
is 1 grep -c . <(ls .regrow-replaced)
rm -r .regrow-replaced
fails 'behind the link' one 'x: {command: [touch, away/file], outputs: [away/file]}'

# A link to the sandbox's folder works outside it. Without a sandbox, the command's script is an input.
one 'x: {command: [sh, -c, "mkdir -p made/in; echo text >made/file; ln -s $PWD/made/file made/in/link"], outputs: [made]}'
is text cat made/in/link
for word in first second; do
    printf '#!/bin/sh\necho %s >said\n' $word >say && chmod +x say
    one 'x: {command: [./say], sandbox: none, outputs: [said]}'
    is $word cat said
done
rm -rf .regrow-replaced

# Failures are not cached, and change nothing.
for _ in 1 2; do fails 'exit code 3' one 'x: {command: [sh, -c, "echo 9 >lines; exit 3"], outputs: [lines]}'; done
is 4 cat lines
fails 'did not make `out`' one 'x: {command: ["true"], outputs: [out]}'
fails 'behind the link' one 'x: {command: [sh, -c, "rmdir d; ln -s /etc d"], outputs: [d/passwd]}'
fails "its SHA-256 is $sum" one "x: {command: [ls], downloads: {a: {url: 'http://127.0.0.1:8000/lib.txt', sha256: '${sum//?/a}'}}}"
fails 'no input `nothing`' one 'x: {command: [ls], inputs: [nothing]}'
fails 'no build `jion`' regrow build jion
mkdir -m 777 ../open
fails 'others can write' regrow build --cache ../open

spec 'x: {command: [sh, -c, "echo 9 >lines; sleep 7777"], outputs: [lines]}'
killed 'sleep 7777' regrow build -f one.yaml
is 4 cat lines
spec 'x: {command: [sh, -c, "setsid sleep 7777 & wait"], sandbox: none}'
killed 'sleep 7777' regrow build -f one.yaml

# The least recently used results make room.
regrow cache limit 1MiB
for n in 1 2 3; do one "x: {command: [sh, -c, 'yes $n | head -c 400000 >big'], programs: [yes], outputs: [big]}"; done
is "x=cached" states -f one.yaml
[ "$(regrow cache status --json | jq .bytes)" -le 1048576 ]

# As steps of a job, with a checkout. Neither a cancel nor the kill of the agent leaves anything.
git init -q -b main . && git add -A && git -c user.name=a -c user.email=a@example.org commit -qm first
spec 'x: {command: [sh, -c, "sleep 7777"]}' && rm regrow.yaml
cat >jobs.yaml <<'EOF2'
cluster: shop
jobs:
  ci:
    parameters: {commit: {default: main}}
    steps:
      - {name: source, checkout: {git: ., commit: "${commit}"}}
      - {name: build, regrow: {command: [build]}}
      - {name: show, exec: {command: [cat, lines]}}
  slow: {regrow: {command: [build, -f, one.yaml]}, grace: 1s}
EOF2
export REGROW_DATA=$PWD/n1
agent 1
regrow apply jobs.yaml
has 'count: built' regrow job run ci
has $'join: cached.*count: cached.*STEP show\n4' regrow job run ci "commit=$(git rev-parse HEAD)"
fails 'cannot check out other' regrow job run ci commit=other
fails 'the commit' regrow job run ci commit=--upload-pack=ls
run=$(regrow job run slow --detach)
soon runs 'sleep 7777'
regrow job cancel "$run"
soon is_clean n1/cache
regrow job run slow --detach
soon runs 'sleep 7777'
stop KILL n1
agent 1
soon is_clean n1/cache
soon is "" ls -A n1/runs
