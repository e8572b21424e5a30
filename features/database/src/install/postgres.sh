#!/bin/sh
# Adds the programs that conda-forge lacks to /runtime: Patroni, pgBackRest, and pgvector for the newest PostgreSQL.
# Usage: postgres.sh LAUNCHER FILE…   LAUNCHER is the text of launcher.py. The files are packages of Debian and of Python.
set -eu
prefix=/runtime/patroni glibc=/runtime/glibc unpacked=/tmp/unpacked launcher=$1
shift
PATH=$prefix/bin:/tmp/unpackers/bin:$PATH
mkdir $unpacked
for file; do
    case $file in
    *.deb) bsdtar -xOf "$file" 'data.tar.*' | bsdtar -xf - -C $unpacked ;;
    *) bsdtar -xf "$file" -C $unpacked ;;
    esac
done

libraries=$(echo $prefix/lib/python3.*/site-packages | cut -d ' ' -f 1)
mv $unpacked/patroni $unpacked/python-etcd-*/src/etcd "$libraries"
printf '#!%s\n%s\n' $prefix/bin/python3 "$launcher" >$prefix/bin/patroni
chmod 755 $prefix/bin/patroni
rm -rf "$libraries"/pip "$libraries"/setuptools
# No instance may write here, so each would compile these libraries at every start.
python3 -m compileall -qq -x /tests/ "$libraries" || true

# Debian's programs need a newer C library than many servers have, so they get Debian's.
mkdir $glibc
mv $unpacked/usr/lib/*-linux-gnu/*.so* $glibc
use_own_glibc() { # PROGRAM
    patchelf --set-interpreter $glibc/ld-linux* "$1"
    # Unlike a RUNPATH, an RPATH also applies to the libraries of libraries.
    patchelf --force-rpath --set-rpath "$glibc:${1%/bin/*}/lib" "$1"
}
mv $unpacked/usr/bin/pgbackrest $prefix/bin
use_own_glibc $prefix/bin/pgbackrest
for module in "$unpacked"/usr/lib/postgresql/*/lib/vector.so; do
    [ -e "$module" ] || continue
    version=$(basename "${module%/lib/*}")
    mv "$module" "/runtime/postgres-$version/lib"
    mv "$unpacked/usr/share/postgresql/$version"/extension/* "/runtime/postgres-$version/share/extension"
    use_own_glibc "/runtime/postgres-$version/bin/postgres"
done

# The app's role is no superuser, and its migrations create this extension.
for control in /runtime/postgres-*/share/extension/vector.control; do
    grep -q '^trusted' "$control" || echo 'trusted = true' >>"$control"
done
rm -rf /runtime/*/include /runtime/*/lib/*.a
pgbackrest version
patroni --version
python3 -c 'import patroni.dcs.etcd3, patroni.ha'
for server in /runtime/postgres-*/bin/postgres; do "$server" --version; done
