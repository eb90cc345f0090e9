# Two sites behind one proxy that chooses by host name. The networks have fixed addresses, one of them also IPv6.
name: gateway
x-site: &site
  image: ubuntu
  init: true
  command: sh -c 'mkdir /www && hostname -f > /www/index.html && exec httpd -f -p 80 -h /www'
services:
  proxy:
    image: web:1
    ports: ["8105:80"]
    networks: { edge: { ipv4_address: 10.28.5.10, ipv6_address: "fd00:5::10" }, private: {} }
    configs: [{ source: proxy, target: /etc/nginx/nginx.conf }]
    links: ["wiki:documentation"]
    depends_on: [wiki, tickets]
  wiki:
    <<: *site
    hostname: wiki
    domainname: example.test
    networks: { private: {} }
  tickets:
    <<: *site
    hostname: tickets
    networks: { edge: { ipv6_address: "fd00:5::20", aliases: [support] } }
    labels: { gateway.host: tickets.example.test }

networks:
  edge:
    enable_ipv6: true
    driver_opts: { com.docker.network.bridge.name: gateway-edge, com.docker.network.driver.mtu: "1400" }
    ipam: { config: [{ subnet: 10.28.5.0/24, gateway: 10.28.5.1 }, { subnet: "fd00:5::/64" }] }
  private: { internal: true }
configs:
  proxy:
    content: |
      daemon off;
      user nobody nogroup;
      pid /tmp/nginx.pid;
      error_log stderr;
      events {}
      http {
        access_log off;
        client_body_temp_path /tmp/body;
        proxy_temp_path /tmp/proxy;
        fastcgi_temp_path /tmp/fastcgi;
        uwsgi_temp_path /tmp/uwsgi;
        scgi_temp_path /tmp/scgi;
        server { listen 80; listen [::]:80; server_name wiki.*; location / { proxy_pass http://documentation; } }
        server { listen 80; listen [::]:80; server_name tickets.*; location / { proxy_pass http://support; } }
      }
