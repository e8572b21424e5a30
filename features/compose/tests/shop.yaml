version: "3.9"
x-common: &common
  restart: unless-stopped
  user: "1000:1000"
services:
  Web.App:
    <<: *common
    build: ./web
    user: www-data
    command: serve --title "My shop"
    working_dir: /app
    init: true
    env_file: web.env
    environment: [PORT=80, PASSWORD, MISSING, "SALT=a$hunter2"]
    labels: {tier: front}
    ports: ["8080:80", "8443:443"]
    volumes: [./site:/site:ro, /cache]
    networks: {default: , back: {aliases: [www]}}
    depends_on:
      db: {condition: service_healthy}
      cache: {condition: service_healthy}
      migrate: {condition: service_completed_successfully}
  db:
    <<: *common
    image: postgres:${VERSION:-17}
    hostname: $PASSWORD
    volumes: [data:/var/lib/postgresql/data]
    secrets: [key]
    networks: [back]
    healthcheck: {test: pg_isready -U $$USER, interval: 10s, timeout: 5s, start_period: 1m30s}
    stop_signal: SIGINT
    stop_grace_period: 1m
  cache: {image: cache, networks: [back]}
  migrate: {image: migrate}
  debug: {image: busybox, profiles: [debug]}
volumes: {data: , old: }
networks: {back: {internal: true}}
secrets: {key: {file: key.txt}}
