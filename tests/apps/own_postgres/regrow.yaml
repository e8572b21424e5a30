app: shop
environment:
  DATABASE_URL: "postgres://shop:${secret.shop-db}@${service.db}/postgres"
release: [python, manage.py, migrate]
groups:
  web:
    command: [gunicorn, shop.wsgi, --bind, "${ADDRESS}:${PORT}"]
    size: 3
    check: /up
    domain: shop.example.com
  worker: {command: [python, -m, shop.worker]}
  db:
    command: [sh, postgres.sh]
    user: postgres
    environment: {PASSWORD_FILE: {secret: shop-db, as_file: true}}
    placement: {nodes: [n1]}
    stop: {signal: INT}
    check: {tcp: true}
    data: [data/db]
    watch: []
jobs:
  report: {in: web, exec: {command: [python, -m, shop.report]}}
schedules:
  nightly: {job: report, cron: "0 3 * * *"}
