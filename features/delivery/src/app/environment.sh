#!/bin/sh
# Written by Regrow. Runs a command with the dependencies that were installed into this release.
app=$(cd "$(dirname "$0")" && pwd) || exit
export PATH="$app/bin:$app/vendor/python/bin:$app/node_modules/.bin:$PATH"
if [ -e "$app/package.json" ]; then
    export NODE_ENV="${NODE_ENV:-production}"
fi
if [ -e "$app/vendor/python" ]; then
    export PYTHONPATH="$app/vendor/python${PYTHONPATH:+:$PYTHONPATH}" PYTHONUNBUFFERED=1
fi
if [ -e "$app/vendor/bundle" ]; then
    export BUNDLE_PATH="$app/vendor/bundle" BUNDLE_WITHOUT=development:test BUNDLE_FROZEN=true
fi
exec "$@"
