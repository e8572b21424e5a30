#!/bin/bash
# What the scripts of deploys share. ./work is a clone of ./server/team/shop.git, and host 2 serves that.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"
export HOME=$PWD GIT_CONFIG_GLOBAL=$PWD/.gitconfig
printf '[user]\nname = ops\nemail = ops@example.com\n' >.gitconfig
git init -q --bare -b main server/team/shop.git
git init -q -b main work
git -C work remote add origin ../server/team/shop.git
echo "forge-token-$RANDOM$RANDOM" >token

commit() { # MESSAGE FLAG…
    git -C work add -A
    git -C work commit -q --allow-empty -m "$@"
}
push() { git -C work push -q --force origin HEAD:main; }
id_of() { git -C work rev-parse "${1:-HEAD}"; }
at_forge() { cat "statuses/$(id_of "$@")"; }
field() { regrow deploy ls shop --json | jq -r "$1"; }
verdicts() { field "[.commits[:$1] | reverse[].verdict] | join(\" \")"; }
pids() { regrow status --json | jq -c ".groups[] | select(.name == \"shop-$1\") | [.instances[].pid]"; }
size() { pids "$1" | jq length; }

deployed() { # MESSAGE FLAG…: commits and pushes, and the commit becomes healthy
    commit "$@"
    push
    regrow deploy sync --wait 1m
}

fails() { # PATTERN FLAG…: commits and pushes, and the commit fails for this reason
    commit "fails" "${@:2}"
    push
    has "regrow: .*$1" exits 1 regrow deploy sync --wait 1m
}

follow() { # SETTINGS
    echo "{cluster: prod, deploy: {shop: {healthy_for: 200ms, insecure: true, $1}}}" >regrow.yaml
    regrow apply
}

start_forge() {
    start 2 forge python3 "$REPOSITORY/tests/deploy/forge.py"
    soon curl -s 10.77.0.2:3000
}

start_sshd() {
    ssh-keygen -q -t ed25519 -N '' -f host_key
    ssh-keygen -q -t ed25519 -N '' -f deploy_key
    echo "10.77.0.2 $(<host_key.pub)" >known_hosts
    echo "restrict,command=\"git upload-pack $PWD/server/team/shop.git\" $(<deploy_key.pub)" >authorized_keys
    mkdir -p /run/sshd
    start 2 sshd /usr/sbin/sshd -De -f /dev/null -o "SetEnv=HOME=$PWD" -h "$PWD/host_key" -o PidFile=none -o StrictModes=no \
        -o "AuthorizedKeysFile=$PWD/authorized_keys"
    soon grep listening sshd.log
}

# A spec with two web servers that serve ./site, in the folder $1. They are healthy while it has the file healthz.
web_spec() {
    mkdir -p "$1/site"
    echo ok >"$1/site/healthz"
    echo 0 >"$1/site/version"
    cat >"$1/regrow.yaml" <<'END'
cluster: prod
services:
  web: {checks: [{http: /healthz, interval: 200ms, timeout: 2s}]}
groups:
  web:
    service: web
    size: 2
    directory: site
    command: [busybox, httpd, -f, -p, "${ADDRESS}:${PORT}"]
    drain: 200ms
    update: {health_within: 3s}
END
}

# What the healthy web servers serve.
versions() {
    regrow status --json | jq -r '.services[].endpoints[] | select(.state == "passing") | .address' |
        xargs -I{} curl -s {}/version | xargs
}
