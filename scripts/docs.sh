#!/bin/bash
# Builds the manual as a site with a search, in target/docs/site. It fails for a broken link or anchor, and for a guide that docs/README.md
# does not list. It needs no root: mdBook comes from conda-forge, into the folder of builds.
set -euo pipefail
cd "$(dirname "$0")/.."

folder=$(realpath -m "${CARGO_TARGET_DIR:-target}/docs")
tools=$folder/tools
wanted=mdbook=0.5.2
if [ "$(cat "$tools/wanted" 2>/dev/null)" != $wanted ]; then
    command -v micromamba >/dev/null || { echo "docs.sh: it needs micromamba on the PATH, to install mdBook" >&2 && exit 1; }
    echo "To install into $tools (conda): $wanted"
    rm -rf "$tools"
    micromamba create -y -q -p "$tools" -c conda-forge --override-channels $wanted
    echo $wanted >"$tools/wanted"
fi

scripts/docs.py prepare "$folder"
"$tools/bin/mdbook" build "$folder"
scripts/docs.py check "$folder"
echo "The manual is in $folder/site/index.html"
