# No health check, no order and no label of Skein. The constraints only put the programs on different hosts.
services:
  proxy:
    image: nginx:1
    command: [sh, -c, "echo launched; exec nginx -e stderr"]
    environment: { VERSION: "${PROXY:-0}" }
    ports: ["8080:80"]
    deploy: { placement: { constraints: [node.hostname==node1] } }
  app:
    image: base:1
    init: true
    command:
      - sh
      - -ec
      - |
        echo launched
        psql -Atc 'select 1'
        mkdir -p /www/cgi-bin
        cat >/www/cgi-bin/index.cgi <<'END'
        #!/bin/sh
        answer=$$(psql -Atc "select 'ok'" 2>&1) || printf 'Status: 500\r\n'
        printf 'Content-Type: text/plain\r\n\r\n%s\n' "$$answer"
        END
        chmod +x /www/cgi-bin/index.cgi
        exec httpd -f -h /www
    environment:
      VERSION: ${APP:-0}
      PGHOST: db
      PGUSER: postgres
      # glibc's defaults. Hosts of a lab allow one attempt of one second.
      RES_OPTIONS: "timeout:5 attempts:2"
    deploy: { placement: { constraints: [node.hostname==node2] } }
  db:
    image: postgres:1
    command:
      - sh
      - -ec
      - |
        echo launched
        chown nobody /data
        exec su -s /bin/sh nobody -c "set -e
          export PATH=$$PATH
          if [ ! -e /data/PG_VERSION ]; then
            initdb -D /data -U postgres --no-sync --no-locale -A trust >/dev/null
            echo 'host all all all trust' >>/data/pg_hba.conf
          fi
          exec postgres -D /data -h '*' -k /tmp"
    environment: { VERSION: "${DB:-0}" }
    volumes: ["data:/data"]
    deploy: { placement: { constraints: [node.hostname==node3] } }
volumes:
  data:
