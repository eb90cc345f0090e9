# A service that starts after a migration, a job that succeeds at its third attempt, and tasks run by hand.
name: jobs
services:
  migration:
    image: ubuntu
    command: sh -c 'sleep 1; echo "version 7" > /data/schema'
    volumes: ["data:/data"]
  import:
    image: ubuntu
    command: sh -c 'echo attempt >> /data/attempts; test $$(wc -l < /data/attempts) -ge 3'
    restart: on-failure:5
    volumes: ["data:/data"]
    depends_on: { migration: { condition: service_completed_successfully } }
  application:
    image: ubuntu
    init: true
    command: httpd -f -p 80 -h /data
    ports: ["127.0.0.1:8106:80"]
    volumes: ["data:/data:ro"]
    depends_on: { migration: { condition: service_completed_successfully } }
  report:
    image: ubuntu
    profiles: [tools]
    entrypoint: [sh, -c]
    command: [exit 1]
    working_dir: /data
    environment: { FORMAT: text }
    volumes: ["data:/data"]
    depends_on: [application]
volumes:
  data:
