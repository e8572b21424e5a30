app: shop
databases:
  db: postgres
release: [python, manage.py, migrate]
groups:
  web:
    command: [gunicorn, shop.wsgi, --bind, "${ADDRESS}:${PORT}"]
    size: 3
    check: /up
    domain: shop.example.com
  worker: {command: [python, -m, shop.worker]}
jobs:
  report: {in: web, exec: {command: [python, -m, shop.report]}}
schedules:
  nightly: {job: report, cron: "0 3 * * *"}
