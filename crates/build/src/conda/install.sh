#!/bin/sh
# Usage: install.sh MICROMAMBA PREFIX CHANNEL PACKAGE…   With an empty CHANNEL, each package is the URL of a local file.
set -eu
installer=$1 prefix=$2 channel=$3
shift 3
mkdir -p "$prefix/conda-meta" "$prefix/.downloads"
: >"$prefix/conda-meta/history"
if [ -n "$channel" ]; then
    set -- --override-channels --channel "$channel" "$@"
else
    printf '%s\n' @EXPLICIT "$@" >"$prefix/.downloads/packages.txt"
    set -- --offline --file "$prefix/.downloads/packages.txt"
fi
# The downloads are inside the prefix, so that their files are linked and not copied, and no installation trusts another's.
HOME=$prefix/.downloads "$installer" install --yes --no-rc --no-pyc --root-prefix "$prefix/.downloads" --prefix "$prefix" \
    "$@" >/dev/null
cd "$prefix"
rm -rf .downloads share/doc share/info share/man
# No app may write here, so each would compile Python's own library at every start.
[ ! -x bin/python3 ] || bin/python3 -m compileall -qq -j 0 -x '/(site-packages|test|idlelib|lib2to3|tkinter|turtledemo)/' lib/python3.*/ || true
