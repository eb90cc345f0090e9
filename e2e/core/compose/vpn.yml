# A download server whose traffic goes through another container's VPN: both share one network namespace.
name: vpn
services:
  vpn:
    image: ubuntu
    init: true
    command: sh -c 'tunctl -t tun0 && ip address add 10.8.0.2/24 dev tun0 && ip link set tun0 up && exec sleep infinity'
    cap_add: [NET_ADMIN]
    devices: ["/dev/net/tun:/dev/net/tun"]
    sysctls: { net.ipv4.conf.all.src_valid_mark: 1 }
    ports: ["8104:8080"]
    dns: [9.9.9.9]
    dns_search: [example.test]
    healthcheck: { test: ip address show tun0 | grep 10.8.0.2, interval: 1s, retries: 10 }
  downloader:
    image: ubuntu
    init: true
    command: sh -c 'mkdir /www && ip -o -4 address show tun0 > /www/index.html && exec httpd -f -p 8080 -h /www'
    network_mode: service:vpn
    depends_on: { vpn: { condition: service_healthy } }
  index:
    image: ubuntu
    init: true
    command: sleep infinity
    depends_on: [downloader]
