#!/bin/sh
# The last step of the pipeline: hands what was built to the groups. If they do not become healthy, the last release returns.
set -eu
export REGROW_DATA="$REGROW_WORKER_DATA"
site=$REGROW_SPEC_FOLDER
last=$site/released
cp ./*.yaml dist/

if diff -r dist "$last" >/dev/null 2>&1; then
    echo "release: cached"
    exit
fi

# Through the repository, as any other server would get it. The processes that run keep serving the old version.
install_package() { # FILE
    regrow package "$1" --publish "$site/apt" --sign-key "$site/apt.key" --cache "$REGROW_DATA/cache" &&
        echo "deb [signed-by=$site/apt/key.asc] file:$site/apt ./" >/etc/apt/sources.list.d/shop.list &&
        shop_apt update --error-on=any --no-list-cleanup &&
        shop_apt install --allow-downgrades "shop-front=$(dpkg-deb --field "$1" Version)"
}

shop_apt() {
    apt-get -qq -o Dir::Etc::SourceList=sources.list.d/shop.list -o Dir::Etc::SourceParts=- -o DPkg::Lock::Timeout=300 "$@"
}

release() { # NEW OLD: folders with a package, an image and the spec
    install_package "$1"/front/*.deb &&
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
elif [ -d "$last" ] && release "$last" dist; then
    echo "the release has failed for the reason above, and was rolled back" >&2
    exit 1
else
    echo "the release has failed for the reason above" >&2
    exit 1
fi
