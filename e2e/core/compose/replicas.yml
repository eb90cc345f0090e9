# A database with replicas, tuned as its manual recommends.
name: replicas
x-database: &database
  image: database:1
  sysctls: { net.core.somaxconn: "1024" }
  ulimits: { nofile: { soft: 10032, hard: 10032 }, core: 0 }
  mem_limit: 128m
  memswap_limit: 128m
  cpu_shares: 512
  stop_grace_period: 20s
services:
  primary:
    <<: *database
    command: redis-server --dir /data --appendonly yes --protected-mode no --tcp-backlog 1024 --repl-diskless-sync-delay 0
    volumes: ["data:/data"]
    healthcheck: { test: "printf 'PING\\r\\n' | nc -w 1 127.0.0.1 6379 | grep PONG", interval: 1s, retries: 30 }
  replica:
    <<: *database
    command: redis-server --replicaof primary 6379 --protected-mode no --tcp-backlog 1024
    working_dir: /data
    tmpfs: ["/data:size=32m,mode=1777"]
    deploy: { mode: replicated, replicas: 2 }
    depends_on: { primary: { condition: service_healthy } }
volumes:
  data: { name: replicas-data }
