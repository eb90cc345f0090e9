services:
  web:
    image: web:1
    ports: ["8080:80"]
    networks: [front]
    configs: [{ source: nginx_EDITION, target: /etc/nginx/nginx.conf }]
    healthcheck: { test: ["CMD", "wget", "-qO-", "http://127.0.0.1/health"], interval: 500ms, retries: 20 }
    deploy: { replicas: 3, update_config: { order: start-first, parallelism: 1, monitor: 200ms } }
  api:
    image: api:EDITION
    networks: [front, back]
    healthcheck: { test: ["CMD", "wget", "-qO-", "http://127.0.0.1:8000/health"], interval: 500ms, retries: 20 }
    deploy: { replicas: 3, update_config: { order: start-first, parallelism: 1, monitor: 200ms } }
  database:
    image: database:1
    networks: [back]
    volumes: ["data:/data"]
    deploy: { placement: { constraints: [node.role==manager] } }
  queue:
    image: queue:1
    networks: [back]
    deploy: { placement: { constraints: [node.role==manager] } }
  worker:
    image: worker:1
    networks: [back]
    deploy: { replicas: 2, placement: { constraints: [node.role==worker] } }
networks:
  front: { driver: overlay, attachable: true }
  back: { driver: overlay, internal: true }
volumes: { data: {} }
configs: { nginx_EDITION: { file: ./nginx.conf } }
