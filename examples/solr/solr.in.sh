# Solr's settings. bin/solr reads this file.
# shellcheck shell=sh disable=SC2034
SOLR_HEAP=512m
SOLR_HOST=$ADDRESS
SOLR_JETTY_HOST=$ADDRESS
SOLR_PORT=$PORT
# Java's security manager compares real paths, and the folder of the data is a link.
SOLR_HOME=$(realpath "$STATE/cores")
SOLR_LOGS_DIR=$(realpath "$STATE/logs")
SOLR_PID_DIR=$STATE
