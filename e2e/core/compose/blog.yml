# A blog: its database asks for a password, and a job that only runs on request backs the data up.
name: blog
services:
  blog:
    image: ubuntu
    command: httpd -f -p 80 -h /www
    init: true
    restart: always
    ports: ["8102:80"]
    environment: [DATABASE_HOST=database]
    configs:
      - { source: posts, target: /www/cgi-bin/posts, mode: 0555 }
    secrets: [database_password]
    depends_on: { database: { condition: service_healthy, restart: true } }
  database:
    image: database:1
    command: ["sh", "-c", "exec redis-server --dir /data --appendonly yes --requirepass $$(cat /run/secrets/password)"]
    restart: always
    volumes: ["database:/data"]
    secrets: [{ source: database_password, target: password }]
    healthcheck:
      test: ["CMD-SHELL", "printf 'PING\\r\\n' | nc -w 1 127.0.0.1 6379 | grep NOAUTH"]
      start_period: 30s
      start_interval: 500ms
  backup:
    image: ubuntu
    profiles: [backup]
    command: sh -c 'tar -cf /backups/blog.tar -C /data . && tar -tf /backups/blog.tar'
    volumes: ["database:/data:ro", "backups:/backups"]

configs:
  posts:
    content: |
      #!/bin/sh
      printf 'Content-Type: text/plain\r\n\r\n'
      command="LRANGE posts 0 -1"
      [ -z "$$QUERY_STRING" ] || command="RPUSH posts $$QUERY_STRING"
      printf 'AUTH %s\r\n%s\r\n' "$$(cat /run/secrets/database_password)" "$$command" | nc -w 2 "$$DATABASE_HOST" 6379
secrets:
  database_password: { environment: BLOG_PASSWORD }
volumes:
  database:
  backups:
