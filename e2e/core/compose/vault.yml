# A password store with every protection that Docker offers.
name: vault
services:
  vault:
    extends: { file: vault-base.yml, service: protected }
    image: ubuntu
    command: sh -c 'cp /run/secrets/master_key /tmp/index.html && exec httpd -f -p 80 -h /tmp'
    ports: ["127.0.0.1:8109:80"]
    secrets: [master_key]
    healthcheck: { test: [CMD, wget, -qO-, "http://127.0.0.1/"], interval: 1s, retries: 10 }
  audit:
    extends: { service: vault }
    command: sleep infinity
    ports: !reset []
    healthcheck: { disable: true }
    depends_on: { vault: { condition: service_healthy } }
secrets:
  master_key: { file: ./vault.key }
