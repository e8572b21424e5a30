#!/bin/sh
# Written by Regrow. Runs a command in /app, with the runtime and the dependencies of its release.
release=$(CDPATH='' cd "${0%/*}" && pwd) || exit
case $PWD/ in "$release"/*) cd "/app${PWD#"$release"}" || exit ;; esac
export PATH="/app/.regrow-bin:/runtime/bin:${REGROW_BUILDING:+/tools/bin:}$PATH:/app/bin" LANG="${LANG:-C.UTF-8}"

# A runtime has its own list of certificate authorities, which gets no updates and lacks a company's own.
for authorities in /etc/ssl/certs/ca-certificates.crt /etc/pki/tls/certs/ca-bundle.crt; do
    [ ! -e $authorities ] || export SSL_CERT_FILE="${SSL_CERT_FILE:-$authorities}"
done

seed() { # PATH: gives a database its shipped content at the first start
    [ -z "${REGROW_BUILDING-}" ] && [ ! -e "/app/$1" ] || return 0
    kept=$(readlink -m "/app/$1")
    [ -w "${kept%/*}" ] || return 0
    # Unlike a rename, a link never replaces the file of a process that came first.
    cp "/app/.regrow-seed/$1" "$kept.$$" && sync "$kept.$$" && ln "$kept.$$" "$kept"
    rm -f "$kept.$$"
    [ -e "$kept" ] || exit
}

# shellcheck disable=SC1091 # generated for each app
. /app/.regrow-env

if [ -n "${REGROW_BUILDING-}" ]; then
    export CPATH=/runtime/include LIBRARY_PATH=/runtime/lib PKG_CONFIG_PATH=/runtime/lib/pkgconfig
    export LDFLAGS="${LDFLAGS-} -L/runtime/lib -Wl,-rpath,/runtime/lib" PYTHONDONTWRITEBYTECODE=1
    [ -z "${SSL_CERT_FILE-}" ] || export NODE_EXTRA_CA_CERTS="$SSL_CERT_FILE" REQUESTS_CA_BUNDLE="$SSL_CERT_FILE" GIT_SSL_CAINFO="$SSL_CERT_FILE"
elif [ -f /app/.profile ] || [ -d /app/.profile.d ]; then
    # These scripts are for bash, and take HOME for the app's folder.
    # shellcheck disable=SC2016 # for the inner shell
    set -- "$(command -v bash || echo sh)" -c '
        _home=$HOME HOME=/app
        for _file in /app/.profile.d/*.sh /app/.profile; do [ ! -f "$_file" ] || . "$_file"; done
        HOME=$_home
        exec "$@"' sh "$@"
fi
exec "$@"
