#!/bin/sh
# Adds Patroni and pgBackRest, which conda-forge lacks, to /runtime/patroni. Usage: postgres.sh [MIRROR]
set -eu
mirror=$1 prefix=/runtime/patroni
PATH=$prefix/bin:/tmp/tools/bin:$PATH
mkdir /tmp/sources
cd /tmp/sources

download() { # URL FILE
    python3 -c '
import shutil, sys, urllib.request
try:
    with urllib.request.urlopen(sys.argv[1], timeout=60) as response, open(sys.argv[2], "wb") as file:
        shutil.copyfileobj(response, file)
except OSError as error:
    sys.exit(f"cannot download {sys.argv[2]}: {error}; a mirror can have it in its folder sources/")' "$@"
}

from_mirror() { # FILE
    [ -n "$mirror" ] && download "${mirror%/}/sources/$1" "$1" 2>/dev/null
}

from_index() { # REQUIREMENT
    # Its warnings about each retry would push the error out of the report.
    pip download -qq --no-cache-dir --no-deps --no-build-isolation "$1" ||
        { echo "cannot download $1; a mirror can have it in its folder sources/" >&2 && false; }
}

from_mirror patroni-4.1.6-py3-none-any.whl || from_index patroni==4.1.6
from_mirror python-etcd-0.4.5.tar.gz || from_index python-etcd==0.4.5
from_mirror pgbackrest-2.55.1.tar.gz ||
    download https://github.com/pgbackrest/pgbackrest/archive/refs/tags/release/2.55.1.tar.gz pgbackrest-2.55.1.tar.gz
sha256sum --check --quiet <<'END'
7b07f9eb19b66dfb25dab6a2d3951919ce19b313d66db997611c815c0443a343  patroni-4.1.6-py3-none-any.whl
f1b5ebb825a3e8190494f5ce1509fde9069f2754838ed90402a8c11e1f52b8cb  python-etcd-0.4.5.tar.gz
5f050ad751feb5b506cf3c58a5cf1674a7b502328abcb50b37756175f80990e9  pgbackrest-2.55.1.tar.gz
END

pip install --quiet --no-cache-dir --no-deps --no-index --no-build-isolation patroni-*.whl python-etcd-*.tar.gz
# No instance may write here, so each would compile these libraries at every start.
python3 -m compileall -qq -x '/(pip|setuptools|tests)/' $prefix/lib/python3.13/site-packages || true

tar --extract --file pgbackrest-*.tar.gz
export PKG_CONFIG_PATH=$prefix/lib/pkgconfig CFLAGS=-I$prefix/include LDFLAGS="-L$prefix/lib -Wl,-rpath,$prefix/lib"
meson setup --unity=on -Doptimization=1 -Dlibssh2=disabled -Dlibzstd=enabled build pgbackrest-release-* >meson.log || { cat meson.log && exit 1; }
ninja --quiet -j 1 -C build src/pgbackrest
install build/src/pgbackrest $prefix/bin

# The app's role is no superuser, and its migrations create this extension.
for control in /runtime/postgres-*/share/extension/vector.control; do
    echo 'trusted = true' >>"$control"
done
rm -rf /runtime/*/include /runtime/*/lib/*.a $prefix/lib/python3.13/site-packages/pip $prefix/lib/python3.13/site-packages/setuptools
pgbackrest version
python3 -c 'import patroni.dcs.etcd3, patroni.ha'
