#!/bin/sh
# Installs Regrow from a release, after it has verified the checksum. On macOS, that is the client. It starts no service.
# Usage: sh install.sh [--from URL|FOLDER] [--prefix FOLDER]
# The default prefix is /usr/local for root, and ~/.local for other users.
set -eu

place=@RELEASE_URL@

fail() {
    echo "install.sh: $1" >&2
    exit 1
}

fetch() { # NAME: into the working folder
    case $place in
    *://*)
        if command -v curl >/dev/null; then
            curl -fsSL --proto-redir =https --connect-timeout 10 --speed-time 60 -o "$work/$1" "$place/$1"
        else
            wget -nv --timeout 60 --tries 1 -O "$work/$1" "$place/$1"
        fi
        ;;
    *) cp "$place/$1" "$work/$1" ;;
    esac || fail "cannot fetch $1 of the release; nothing was installed"
}

# The checksums come from the same place as the files. So they help against damage, but not against somebody on the way.
check_place() {
    private='^http://(127\.[0-9]+|10\.[0-9]+|192\.168|172\.(1[6-9]|2[0-9]|3[01]))\.[0-9]+\.[0-9]+(:[0-9]+)?(/|$)'
    case $place in
    '') fail "give the URL or the folder of a release with --from" ;;
    https://*) ;;
    *://*) echo "$place" | grep -Eq "$private" || fail "use https://, or http:// with a private IP address" ;;
    *) place=$(cd "$place" && pwd) || fail "there is no release in that folder" ;;
    esac
}

# All is in functions, so that a download of this script that was cut off runs nothing.
main() {
    prefix=/usr/local
    [ "$(id -u)" = 0 ] || prefix=$HOME/.local
    place=${REGROW_RELEASE:-$place}
    while [ $# != 0 ]; do
        case $1 in
        --from) place=${2:?a URL or a folder} ;;
        --prefix) prefix=${2:?a folder} ;;
        *) fail "unknown argument $1; usage: sh install.sh [--from URL|FOLDER] [--prefix FOLDER]" ;;
        esac
        shift 2
    done
    place=${place%/}
    check_place
    case $(uname -s) in
    Linux) build=$(uname -m) needs='glibc 2.28' sha256='sha256sum' ;;
    # Not by `uname -m`, which says x86_64 in a shell that Rosetta runs.
    Darwin) build=arm64-macos-client needs='Apple silicon and macOS 15' sha256='shasum -a 256' ;;
    *) fail "there is no build for $(uname -s)" ;;
    esac

    command -v tar >/dev/null || fail "install tar first"
    umask 022
    mkdir -p "$prefix/bin" "$prefix/share/regrow" || fail "cannot write to $prefix: use sudo, or choose another --prefix"
    # Not in /tmp, where programs may be forbidden.
    work=$(mktemp -d "$prefix/bin/.regrow-XXXXXX")
    trap 'rm -rf "$work"' EXIT
    fetch SHA256SUMS
    # An editor may have changed the ends of its lines.
    sums=$(tr '\r' '\n' <"$work/SHA256SUMS" | grep -Eo '[0-9a-f]{64} [ *][^[:space:]]+') ||
        fail "the release's SHA256SUMS has no checksums; nothing was installed"
    line=$(echo "$sums" | grep -E -m 1 " [ *]regrow-[-+.0-9A-Za-z]*-$build\.tar\.gz$") ||
        fail "the release has no build for $build"
    name=${line##*[ *]}
    echo "Fetching $name" >&2
    fetch "$name"
    [ "$($sha256 <"$work/$name" | cut -c -64)" = "${line%% *}" ] ||
        fail "$name is damaged: its SHA-256 is not the one in SHA256SUMS; nothing was installed"

    tar -C "$work" --no-same-owner -xzf "$work/$name"
    version=$("$work/bin/regrow" --version) || fail "the program does not run here, where it needs $needs; nothing was installed"
    cp -R "$work/share" "$prefix"
    [ ! -d "$work/lib" ] || cp -R "$work/lib" "$prefix"
    # `regrow node add` fetches the builds for other architectures, etcd and HAProxy from there. A password in it is not for all users.
    rm -f "$prefix/share/regrow/release"
    case $place in *://*@*) ;; *) echo "$place" >"$prefix/share/regrow/release" ;; esac
    mv "$work/bin/regrow" "$prefix/bin/regrow"

    echo "Installed $version as $prefix/bin/regrow" >&2
    [ "$(command -v regrow)" = "$prefix/bin/regrow" ] || echo "Put $prefix/bin at the front of your PATH." >&2
}

main "$@"
