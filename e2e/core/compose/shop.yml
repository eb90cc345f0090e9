# An online shop: a proxy in front of two API servers, a database, a queue and its workers.
name: shop
x-service: &service
  restart: unless-stopped
  logging: { driver: json-file, options: { max-size: 1m, max-file: "3" } }
x-timing: &timing { interval: 1s, timeout: 3s, retries: 30 }

services:
  proxy:
    <<: *service
    image: web:1
    ports: ["127.0.0.1:8101:80"]
    networks: [front]
    volumes: ["../../faults/application/nginx.conf:/etc/nginx/nginx.conf:ro"]
    depends_on: { api: { condition: service_healthy } }
  api:
    <<: *service
    image: api:1
    networks: [front, back]
    healthcheck: { <<: *timing, test: [CMD, wget, -qO-, "http://127.0.0.1:8000/health"] }
    depends_on: { database: { condition: service_healthy }, queue: { condition: service_started } }
    deploy: { replicas: 2, resources: { limits: { cpus: "0.5", memory: 256M } } }
  database:
    <<: *service
    image: database:1
    command: redis-server --dir /data --appendonly yes --protected-mode no
    networks: [back]
    volumes: ["data:/data"]
    healthcheck:
      <<: *timing
      test: ["CMD-SHELL", "printf 'PING\\r\\n' | nc -w 1 127.0.0.1 6379 | grep PONG"]
  queue:
    <<: *service
    image: queue:1
    networks: [back]
    expose: ["11300"]
  worker:
    <<: *service
    image: worker:1
    networks: [back]
    scale: 2
    depends_on: [queue, database]

networks:
  front: {}
  back: { internal: true }
volumes:
  data: { labels: { backup: daily } }
