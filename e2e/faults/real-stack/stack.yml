services:
  proxy:
    image: base:1
    command:
      - /traefik
      - --entrypoints.web.address=:80
      - --providers.swarm.exposedByDefault=false
      - --providers.swarm.refreshSeconds=2
      - --providers.swarm.network=shop_front
      - --global.checkNewVersion=false
      - --accesslog
      - --api.insecure
    ports:
      - { target: 80, published: 80, mode: host }
      - { target: 80, published: 8080 }
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
      # The program has 250 MB, which each host would have to unpack from an image.
      - ${TRAEFIK}:/traefik:ro
    networks: [front]
    deploy: { mode: global }
  application:
    image: base:1
    command: [httpd, -f, -p, "8000", -h, /www]
    # httpd ignores SIGTERM. rolling-update.ts ends it.
    stop_grace_period: 3m
    # glibc's defaults. Hosts of a lab allow one attempt of one second.
    environment: { RES_OPTIONS: "timeout:5 attempts:2" }
    configs: [{ source: order, target: /www/cgi-bin/order, mode: 0555 }]
    secrets: [password]
    networks: [front, back]
    deploy:
      replicas: 3
      update_config: { order: start-first, parallelism: 2, monitor: 1s }
      labels:
        traefik.enable: "true"
        traefik.http.routers.application.rule: PathPrefix(`/cgi-bin`)
        traefik.http.services.application.loadbalancer.server.port: "8000"
  database:
    image: postgres:1
    command:
      - sh
      - -ec
      - |
        chown nobody /data
        su -s /bin/sh nobody -c "set -e
          export PATH=$$PATH
          if [ ! -e /data/PG_VERSION ]; then
            initdb -D /data -U shop --no-sync --no-locale -A password --pwfile /run/secrets/password
            echo 'host all all all password' >>/data/pg_hba.conf
            echo 'create table orders (id serial)' | postgres --single -D /data postgres
          fi
          exec postgres -D /data -h '*' -k /tmp"
    volumes: ["data:/data"]
    secrets: [password]
    networks: [back]
    deploy: { placement: { constraints: [node.hostname==node1] } }
  cache:
    image: base:1
    command: [redis-server, --protected-mode, "no", --save, ""]
    networks: [back]
    deploy: { placement: { constraints: [node.hostname==node2] } }
networks:
  front:
  back: { internal: true }
volumes:
  data:
configs:
  order: { file: ./order.sh }
secrets:
  password: { external: true }
