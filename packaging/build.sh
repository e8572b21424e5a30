#!/bin/sh
# Packs a built program as .deb, .rpm and .tar.gz.
# Usage: packaging/build.sh PROGRAM [FOLDER]     FOLDER: where the packages go, target/package by default
# VERSION sets another version. COMPRESSION=fast is for tests. RELEASE_URL: where the release will be published.
# NATIVE: the same version for this machine, if PROGRAM is for another architecture.
set -eu
program=$(realpath "${1:?the program, such as target/release/regrow}")
native=$(realpath "${NATIVE:-$program}")
out=${2:-target/package}
mkdir -p "$out"
out=$(realpath "$out")
cd "$(dirname "$0")/.."

case $(LC_ALL=C readelf --file-header "$program") in
*X86-64*) machine=x86_64 architecture=amd64 ;;
*AArch64*) machine=aarch64 architecture=arm64 ;;
*) machine=$(uname -m) architecture=$(dpkg --print-architecture) ;;
esac
strip='strip'
[ "$machine" = "$(uname -m)" ] || strip=$machine-linux-gnu-strip

# Between two releases, a later commit is a higher version.
if [ -z "${VERSION:-}" ]; then
    VERSION=$("$native" --version | cut -d ' ' -f 2)
    if ! git describe --exact-match --match "v$VERSION" >/dev/null 2>&1; then
        VERSION=$VERSION$(TZ=UTC git log -1 --date=format-local:+%Y%m%d.%H%M%S --format=%cd 2>/dev/null || true)
    fi
fi
# All files have the time of the commit, so that equal programs give equal packages.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH
case ${COMPRESSION:-best} in
fast) deb=-Zzstd\ -z1 rpm=w1.zstdio gzip=-1 ;;
*) deb=-Zxz rpm=w6.xzdio gzip=-9 ;;
esac

work=$(mktemp -d "$out/work.XXXXXX")
trap 'rm -rf "$work"' EXIT
umask 022
put() { install -D -m "$1" "$2" "$work/$3"; }

echo "packing regrow $VERSION"
put 755 "$program" program
"$strip" --strip-unneeded "$work/program"
mkdir "$work/man"
"$native" man "$work/man"
gzip -9n "$work"/man/*
for shell in bash zsh fish; do "$native" completions $shell >"$work/$shell"; done

# What every system has in the same place. TREE PREFIX UNITS ZSH
common() {
    put 755 "$work/program" "$1$2/bin/regrow"
    put 644 packaging/regrow.service "$1$3/regrow.service"
    put 644 "$work/bash" "$1$2/share/bash-completion/completions/regrow"
    put 644 "$work/zsh" "$1$2/share/zsh/$4/_regrow"
    put 644 "$work/fish" "$1$2/share/fish/vendor_completions.d/regrow.fish"
    [ -z "${RELEASE_URL:-}" ] || echo "$RELEASE_URL" | put 644 /dev/stdin "$1$2/share/regrow/release"
    for page in "$work"/man/*; do put 644 "$page" "$1$2/share/man/man1/$(basename "$page")"; done
    put 644 features/page/src/api/assets/xterm/LICENSE "$1$2/share/doc/regrow/LICENSE.xterm"
    for file in examples/web/regrow.yaml examples/web/server.py examples/template/*.*; do
        put 644 "$file" "$1$2/share/doc/regrow/$file"
    done
}
server() { # TREE
    put 640 packaging/agent.yaml "$1/etc/regrow/agent.yaml"
    install -d -m 700 "$work/$1/var/lib/regrow"
}
# The same steps before a removal, in Debian's script and in that of the .rpm.
with_stop() { sed -e '/shellcheck/d' -e '/@STOP@/{' -e 'r packaging/stop.sh' -e 'd' -e '}' "$1" | sed '/shellcheck shell/d'; }
dated() { find "$work/$1" -exec touch -h -d "@$SOURCE_DATE_EPOCH" {} +; }

# .deb
common deb /usr /usr/lib/systemd/system vendor-completions
server deb
put 644 packaging/deb/copyright deb/usr/share/doc/regrow/copyright
mkdir "$work/deb/DEBIAN"
# dpkg-shlibdeps would name the versions of this machine's libraries, and knows no other architecture.
glibc=$(readelf --version-info "$program" | grep -o 'GLIBC_[0-9][0-9.]*' | sort -V | tail -n 1)
libraries="libc6 (>= ${glibc#GLIBC_})"
! readelf --dynamic "$program" | grep -q libgcc_s || libraries="$libraries, libgcc-s1"
size=$(du -sk --apparent-size "$work/deb" | cut -f 1)
sed -e "s/@VERSION@/$VERSION/" -e "s/@ARCHITECTURE@/$architecture/" -e "s/@SIZE@/$size/" \
    -e "s/@LIBRARIES@/$libraries/" packaging/deb/control >"$work/deb/DEBIAN/control"
put 644 packaging/deb/templates deb/DEBIAN/templates
echo /etc/regrow/agent.yaml >"$work/deb/DEBIAN/conffiles"
for script in preinst postinst prerm postrm; do
    with_stop packaging/deb/$script.sh >"$work/deb/DEBIAN/$script"
    chmod 755 "$work/deb/DEBIAN/$script"
done
(cd "$work/deb" && find usr -type f -exec md5sum {} + | sort -k 2 >DEBIAN/md5sums)
dated deb
# shellcheck disable=SC2086 # two options
dpkg-deb --root-owner-group $deb --build "$work/deb" "$out/regrow_${VERSION}_$architecture.deb" >/dev/null

# .rpm
common rpm /usr /usr/lib/systemd/system site-functions
server rpm
put 644 LICENSE rpm/usr/share/licenses/regrow/LICENSE
mkdir -p "$work/rpm/usr/share/regrow"
dated rpm
with_stop packaging/rpm/regrow.spec >"$work/regrow.spec"
rpmbuild --quiet -bb --target "$machine" --define "_topdir $work/build" --define "_rpmdir $out" --define "packed_tree $work/rpm" \
    --define "package_version $VERSION" --define "_rpmfilename %{NAME}-%{VERSION}-%{RELEASE}.%{ARCH}.rpm" \
    --define "_binary_payload $rpm" --define "_build_id_links none" --define "debug_package %{nil}" \
    --define "__os_install_post %{nil}" \
    --define "use_source_date_epoch_as_buildtime 1" --define "clamp_mtime_to_source_date_epoch 1" \
    "$work/regrow.spec"

# .tar.gz, to be unpacked in /usr/local
common tar "" /lib/systemd/system site-functions
sed -i 's|/usr/bin/regrow|/usr/local/bin/regrow|' "$work/tar/lib/systemd/system/regrow.service"
put 644 packaging/agent.yaml tar/share/doc/regrow/agent.yaml
put 644 LICENSE tar/share/doc/regrow/LICENSE
dated tar
tar -C "$work/tar" --sort=name --owner=0 --group=0 --numeric-owner -cf - bin lib share |
    gzip -n "$gzip" >"$out/regrow-$VERSION-$machine.tar.gz"

ls -sh "$out"/regrow*"$VERSION"*
