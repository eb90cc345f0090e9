services:
  web:
    image: ubuntu:latest
    command: ["sh", "-c", "mkdir /tmp/w; cat /etc/web.conf > /tmp/w/index.html; exec httpd -f -p 8080 -h /tmp/w"]
    ports: ["18080:8080"]
    networks: [front, back]
    stop_grace_period: 0s
    configs: [{ source: webconf, target: /etc/web.conf }]
    healthcheck: { test: ["CMD", "wget", "-qO-", "http://127.0.0.1:8080/"], start_interval: 500ms, start_period: 5m }
    deploy:
      replicas: 2
      update_config: { order: start-first, monitor: 1s }
      labels: { role: front }
  api:
    image: ubuntu:latest
    command: sh -c "while true; do echo from the api | nc -l -p 9000; done"
    stop_grace_period: 0s
    networks: { back: { aliases: [backend] } }
    deploy:
      replicas: 2
      resources: { limits: { cpus: "0.5", memory: 64M }, reservations: { memory: 16M } }
  database:
    image: ubuntu:latest
    command: sh -c "cat /run/secrets/password > /data/seen; exec sleep 10000"
    stop_grace_period: 0s
    networks: [back]
    secrets: [password]
    volumes: ["data:/data"]
    deploy: { placement: { constraints: [node.role==manager] } }
  queue:
    image: ubuntu:latest
    command: sleep 10000
    stop_grace_period: 0s
    networks: [back]
    deploy: { mode: global }
  worker:
    image: ubuntu:latest
    command: sh -c "nslookup backend; exec sleep 10000"
    stop_grace_period: 0s
    networks: [back]
    deploy: { replicas: 2, placement: { max_replicas_per_node: 1 } }
networks:
  front: { driver: overlay }
  back: { driver: overlay, attachable: true }
volumes: { data: {} }
configs: { webconf: { file: ./web.conf } }
secrets: { password: { file: ./password } }
