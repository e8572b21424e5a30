services:
  web:
    build: .
    init: true
    ports: ["8000:8000"]
    healthcheck: {test: [CMD, busybox, wget, -qO-, "127.0.0.1:8000/up"], interval: 2s}
    depends_on: {db: {condition: service_healthy}, redis: {condition: service_started}}
  worker:
    build: .
    init: true
    command: [python3, shop.py, worker]
    depends_on: [web]
  db:
    image: postgres:15
    shm_size: 128mb
    volumes: [data:/var/lib/postgresql]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 2s}
  redis:
    image: redis:7
volumes:
  data:
