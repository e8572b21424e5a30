# Three web servers behind HAProxy that are kept alive: `regrow up`, then `curl http://127.0.0.1:8080/`.
cluster: shop
proxy: {address: 127.0.0.1, http: 8080}
groups:
  web:
    command: [python3, server.py]
    size: 3
    check: /healthz
    domain: "*"  # any name, without HTTPS; a real domain gets its certificate by itself
