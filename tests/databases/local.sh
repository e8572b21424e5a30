#!/bin/bash
# One node on the script's own machine. Host 2 has the mirrors.
# shellcheck source=tests/support/lib.sh
. "$REPOSITORY/tests/support/lib.sh"
export HOME=$PWD
unset "${!PIP_@}"
MIRROR=http://10.77.0.2:8000

start 2 mirror python3 "$REPOSITORY/tests/builds/mirror.py" 8000 "$CHANNEL" "$WHEELS"
soon curl -fs $MIRROR/conda/noarch/repodata.json

use_index() { # APP_FOLDER
    echo "index-url = '$MIRROR/pypi'" >"$1/uv.toml"
}
