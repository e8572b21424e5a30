# The keys of all configurations in this folder.
site: {name: Corner-Shop, domain: shop.example., cores: 4, memory: 6144, tls: true, debug: "0"}
apps:
  api:
    hosts: api.shop.example,v2.shop.example
    health: /ready
    balance: leastconn
    servers: {a1: "10.0.1.9:9000", a2: "10.0.1.10:9000", a10: "10.0.1.11:9001"}
  api-old: {hosts: v1.shop.example}
  web:
    hosts: shop.example,*.shop.example
    servers: {w1: "10.0.2.1:8080", w2: "10.0.2.2:8080"}
pods:
  blue: '{"ip": "10.1.0.1", "port": 8080, "weight": 90, "ready": true, "labels": {"zone": "a", "app.tier": "front"}}'
  green: '{"ip": "10.1.0.2", "port": 8081, "weight": 10, "ready": true, "backup": true, "labels": {}}'
  red: '{"ip": "10.1.0.3", "port": 8080, "weight": 0, "ready": false, "labels": {"zone": "b"}}'
routes: {v1: api-old, assets: web, checkout: api}
users: {ada: b3BlbiBzZXNhbWU=, bob: aHVudGVyMg==}
allow: [192.0.2.0/24, 10.0.0.0/8, "2001:db8::/32"]
ports: '[{"name": "smtp", "port": 25, "to": ["10.2.0.1", "10.2.0.2"]}, {"name": "dns", "port": 53, "udp": true, "to": ["10.2.0.3"]}]'
headers: {X-Frame-Options: DENY, Content-Security-Policy: "default-src 'self'", ETag: 'W/"1"'}
notice: |
  Café closed <today> & tomorrow.
  Back "soon".
redis:
  primary: 10.3.0.1:6379
  file: /var/lib/redis/shop.rdb
  save: 900 1;300 10
  options: {tcp_keepalive: 60, appendonly: "yes", maxmemory_policy: allkeys-lru}
  renamed: {flushall: "", config: settings}
  groups:
    cache: {host: 10.3.0.1, sentinels: [s1, s2, s3]}
    queue: {host: 10.3.0.2, port: 6380, sentinels: [s1]}
  buffers: '{"replica": ["256mb", "64mb", 60], "normal": [0, 0, 0]}'
metrics:
  interval: 15
  quantiles: [0.5, 0.90, 0.99]
  alerts: '{"DiskFull": {"metric": "disk_used_ratio", "over": 0.925, "for": "10m"}, "Busy": {"metric": "node_load5", "over": 8}}'
  remote: '{"url": "https://metrics.example/push", "queue": {"max_shards": 8, "capacity": 25000}, "proxy": null}'
