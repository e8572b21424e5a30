#!/bin/sh
# The hook of the repository on the server: runs the pipeline for each push to main, and shows its log to who pushes.
while read -r _ commit branch; do
    [ "$branch" != refs/heads/main ] || regrow job run pipeline "commit=$commit"
done
