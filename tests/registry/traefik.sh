#!/bin/bash
# Traefik takes routes from the catalog and from keys, and follows both. The cluster has TLS keys, and Traefik a narrow token.
# shellcheck source=tests/registry/lib.sh
. "$(dirname "$0")/lib.sh"

regrow init --node n1 --address 127.0.0.1
agent 1
token=$(regrow token create traefik --role reader --kind service --prefix /traefik/)
echo hello >index.html
cat >regrow.yaml <<'END'
cluster: shop
groups:
  web: {command: [python3, -m, http.server, "${PORT}"], check: /}
END
regrow apply --wait 1m
start 1 other python3 -m http.server 9000
# shellcheck disable=SC2016 # The backticks are Traefik's.
route() { regrow kv put /traefik/http/routers/keys/rule 'Host(`'"$1"'`)'; }
route first
regrow kv put /traefik/http/routers/keys/service keys
regrow kv put /traefik/http/services/keys/loadbalancer/servers/0/url http://127.0.0.1:9000
cat >traefik.yaml <<END
global: {checkNewVersion: false, sendAnonymousUsage: false}
entryPoints: {web: {address: ":80"}}
providers:
  consul: {endpoints: ["127.0.0.1:8500"], token: $token}
  consulCatalog: {endpoint: {address: "127.0.0.1:8500", token: $token}, watch: true, refreshInterval: 1h}
END
start 1 traefik traefik --configfile traefik.yaml
page() { curl -s localhost -H "Host: $1"; }
soon is hello page web
soon is hello page first

route second
soon is hello page second
sed -i 's/web:/www:/' regrow.yaml
regrow apply --wait 1m
soon is hello page www
soon has 404 page web
