# Central logging: applications send syslog over UDP, directly and through the host; a shipper follows a shared file.
name: logs
x-source: &source
  image: ubuntu
  init: true
  depends_on: [collector]
services:
  collector:
    image: worker:1
    init: true
    command:
      - node
      - --eval
      - |
        const { appendFileSync } = require('node:fs');
        const socket = require('node:dgram').createSocket('udp4');
        socket.on('message', (line) => appendFileSync('/logs/all', `$${line}\n`)).bind(5514);
    ports: ["8110:5514/udp"]
    volumes: ["logs:/logs"]
  application:
    <<: *source
    command: sh -c 'syslogd -R collector:5514 && while sleep 1; do logger -t application an order; done'
  legacy:
    <<: *source
    command: sh -c 'syslogd -R host.docker.internal:8110 && while sleep 1; do logger -t legacy a visit; done'
    extra_hosts: { host.docker.internal: host-gateway }
  shipper:
    <<: *source
    command: tail -F /logs/all
    volumes: ["logs:/logs:ro"]
    logging: { driver: local, options: { max-size: 1m } }
volumes:
  logs:
