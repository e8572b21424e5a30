# What runs: a Python API in a container, and a Node front end from a Debian package. Both are behind HAProxy.
proxy: {address: 127.0.0.1, http: 8080}

services:
  api:
    checks: [{http: /, interval: 1s}]
  front:
    checks: [{http: /healthz, interval: 1s}]

groups:
  api:
    service: api
    provider: docker
    image: shop-api:live
    port: 8080
    update: {health_within: 1m, rollback: true}

  front:
    service: front
    command: [shop-front, run, web]
    user: shop-front
    directory: /
    domain: "*"
    environment: {API: "http://${service.api}/"}
    update: {health_within: 1m, rollback: true}

replica:
  setup:
    - [sh, -c, "dpkg --install dist/front/*.deb"]
    - [docker, load, --quiet, --input, dist/api.tar]
  tests: [smoke]

jobs:
  smoke:
    description: The front end gets a price from the API
    http: {url: "http://127.0.0.1:8080/"}
