#!/bin/sh
# Starts Solr from the run-files, in the foreground. ZK_HOST makes it a member of a SolrCloud.
set -eu
export STATE="$BUILD_WORKING_DIRECTORY/state" SOLR_INCLUDE="$PWD/solr.in.sh"
mkdir -p "$STATE/cores" "$STATE/logs"
exec ../solr/bin/solr start -f
