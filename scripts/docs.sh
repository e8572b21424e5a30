#!/bin/bash
# Builds the manual and the toolbox as two books with a search, in target/docs/site. It fails for a broken link or anchor, and for a page
# that no index lists. It needs no root: mdBook comes from conda-forge, into the folder of builds.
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
# The manual comes first: mdBook empties its site, which contains the site of the toolbox.
"$tools/bin/mdbook" build "$folder/manual"
"$tools/bin/mdbook" build "$folder/toolbox"
scripts/docs.py check "$folder"
echo "The manual is in $folder/site/index.html, and the toolbox in $folder/site/toolbox/index.html"
