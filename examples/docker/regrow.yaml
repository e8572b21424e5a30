# The web servers of ../web as containers. Build the image as the Dockerfile says, then: `regrow up`.
cluster: shop

services:
  web:
    checks: [{http: /healthz, interval: 1s, timeout: 500ms}]
  front:
    checks: [{http: /healthz, interval: 1s, timeout: 1s}]

groups:
  web:
    service: web
    size: 3
    provider: docker
    image: shop-web:1
    port: 8000
    update: {max_unavailable: 1, health_within: 30s, rollback: true}

  proxy:
    service: front
    size: 1
    provider: process
    command: [haproxy, -W, -db, -f, run/haproxy.cfg]
    user: root  # it creates its socket in run/
    port: 8080
    after: [template/haproxy]

templates:
  haproxy:
    source: ../template/haproxy.cfg.j2
    destination: run/haproxy.cfg
    check: [haproxy, -c, -f, "{staged}"]
    reload: {group: proxy, signal: USR2, haproxy_socket: run/haproxy.sock}
    probe: {http: "http://127.0.0.1:8080/healthz", within: 5s}
    guard: {min: {web: 1}}
