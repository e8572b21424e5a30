#!/bin/sh
# The last step of the pipeline: hands what was built to the groups. If they do not become healthy, the last release returns.
set -eu
site=$REGROW_SPEC_FOLDER
last=$site/released
cp ./*.yaml dist/

if diff -r dist "$last" >/dev/null 2>&1; then
    echo "release: cached"
    exit
fi

release() { # NEW OLD: folders with a package, an image and the spec
    dpkg --install "$1"/front/*.deb &&
        docker load --quiet --input "$1/api.tar" &&
        cp "$1"/*.yaml "$site" &&
        regrow apply "$site" || return
    if [ -d "$2" ]; then
        cmp -s "$1/api.tar" "$2/api.tar" || regrow group replace api --pull || return
        cmp -s "$1"/front/*.deb "$2"/front/*.deb || regrow group replace front || return
    fi
    regrow apply "$site" --wait 5m
}

if release dist "$last"; then
    rm -rf "$last"
    cp -r dist "$last"
    echo "release: done"
else
    [ ! -d "$last" ] || release "$last" dist
    echo "the new version is not healthy, and was rolled back" >&2
    exit 1
fi
