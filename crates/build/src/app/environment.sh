#!/bin/sh
# Written by Regrow. Runs a command with the dependencies that were installed beside this file.
app=$(CDPATH='' cd "${0%/*}" && pwd) || exit
export PATH="$app/.runtime/bin:$app/bin:$app/vendor/python/bin:$app/vendor/node/bin:$app/node_modules/.bin:$PATH"
if [ -e "$app/package.json" ]; then
    export NODE_ENV="${NODE_ENV:-production}"
    # npm passes signals to a script's shell. Unlike dash, bash makes way for the server.
    [ -n "${REGROW_BUILDING-}" ] || [ ! -x /bin/bash ] || export npm_config_script_shell="${npm_config_script_shell:-/bin/bash}"
fi
# A run-time from conda looks for these where it was first installed.
if [ -d "$app/.runtime/ssl" ]; then
    authorities=/etc/ssl/certs/ca-certificates.crt
    [ -e $authorities ] || authorities=$app/.runtime/ssl/cert.pem
    export SSL_CERT_FILE="${SSL_CERT_FILE:-$authorities}" SSL_CERT_DIR="${SSL_CERT_DIR:-/etc/ssl/certs}"
    export OPENSSL_CONF="${OPENSSL_CONF:-$app/.runtime/ssl/openssl.cnf}"
fi
if [ -d "$app/.runtime/share/zoneinfo" ]; then
    export PYTHONTZPATH="${PYTHONTZPATH:-/usr/share/zoneinfo:$app/.runtime/share/zoneinfo}"
fi
if [ -e "$app/vendor/python" ]; then
    export PYTHONPATH="$app/vendor/python${PYTHONPATH:+:$PYTHONPATH}" PYTHONUNBUFFERED=1
fi
if [ -e "$app/vendor/bundle" ]; then
    export BUNDLE_PATH="$app/vendor/bundle" BUNDLE_WITHOUT=development:test BUNDLE_FROZEN=true
    export RACK_ENV="${RACK_ENV:-${RAILS_ENV:-production}}"
    export RAILS_ENV="${RAILS_ENV:-$RACK_ENV}" RAILS_LOG_TO_STDOUT="${RAILS_LOG_TO_STDOUT-1}" RAILS_SERVE_STATIC_FILES="${RAILS_SERVE_STATIC_FILES-1}"
    for gems in "$app"/vendor/bundle/ruby/*; do
        export PATH="$PATH:$gems/bin" GEM_PATH="$gems:${GEM_PATH-}"
    done
fi
# These scripts are for bash, and take HOME for the app's folder.
if [ -z "${REGROW_BUILDING-}" ] && { [ -f "$app/.profile" ] || [ -d "$app/.profile.d" ]; }; then
    # shellcheck disable=SC2016 # for the inner shell
    set -- "$(command -v bash || echo sh)" -c '
        _home=$HOME HOME=$0
        for _file in "$0"/.profile.d/*.sh "$0/.profile"; do [ ! -f "$_file" ] || . "$_file"; done
        HOME=$_home
        exec "$@"' "$app" "$@"
fi
exec "$@"
