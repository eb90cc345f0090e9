# Monitoring: an agent that reads the host, one that asks the engine, and a collector that stores what both report.
name: monitoring
services:
  host-agent:
    image: ubuntu
    command: httpd -f -p 8103 -h /www
    init: true
    network_mode: host
    pid: host
    volumes:
      - /:/host:ro,rslave
      - /proc:/host-proc:ro
      - /sys:/host-sys:ro
    configs: [{ source: host_metrics, target: /www/cgi-bin/metrics, mode: 0555 }]
  container-agent:
    image: worker:1
    init: true
    command: [node, /agent.mjs]
    volumes: ["/var/run/docker.sock:/var/run/docker.sock:ro"]
    configs: [{ source: container_metrics, target: /agent.mjs }]
    expose: [9100]
  collector:
    image: ubuntu
    init: true
    command: sh /etc/collect
    extra_hosts: ["host.docker.internal:host-gateway"]
    configs: [{ source: collect, target: /etc/collect }]
    volumes: ["metrics:/metrics"]
    depends_on: [host-agent, container-agent]
  dashboard:
    image: ubuntu
    init: true
    command: httpd -f -p 80 -h /metrics
    ports: [{ target: 80, published: "8113", host_ip: 127.0.0.1, protocol: tcp }]
    volumes: [{ type: volume, source: metrics, target: /metrics, read_only: true }]

configs:
  host_metrics:
    content: |
      #!/bin/sh
      printf 'Content-Type: text/plain\r\n\r\n'
      echo "node_load1 $$(cut -d ' ' -f 1 /host-proc/loadavg)"
      echo "node_processes $$(ps | wc -l)"
      echo "node_interfaces $$(ls /host-sys/class/net | wc -l)"
      echo "node_os{$$(grep ^ID= /host/etc/os-release)} 1"
  container_metrics:
    content: |
      import { createServer, get } from 'node:http';
      createServer((request, response) => {
        get({ socketPath: '/var/run/docker.sock', path: '/containers/json' }, async (answer) => {
          const containers = JSON.parse(Buffer.concat(await answer.toArray()));
          for (const { Labels, State } of containers)
            response.write(`container{service="$${Labels['com.docker.compose.service']}",state="$${State}"} 1\n`);
          response.end();
        });
      }).listen(9100);
  collect:
    content: |
      while sleep 1; do
        wget -qO /tmp/host http://host.docker.internal:8103/cgi-bin/metrics
        wget -qO /tmp/containers http://container-agent:9100/metrics
        cat /tmp/host /tmp/containers > /metrics/index.new
        mv /metrics/index.new /metrics/index.html
      done
volumes:
  metrics:
