/**
 * Probes for `POST /networks/create`, `/networks/ID/connect` and `/disconnect`. A string names the probe that observes the
 * field as well.
 */
import type { Probe } from './probe.ts';

/** A probe of a new network. `$net` is its name in `host`. */
export type NetworkProbe = Pick<Probe, 'value' | 'also' | 'prepare' | 'prints'> & { readonly host: string };

/** Runs a command in a new container on the network. */
const inside = (command: string): string => `docker run --rm --network $net ubuntu ${command}`;
const hasAddress = { host: `${inside('ip -o -4 address show eth0')} | wc -l`, prints: '1' } as const;
const mtu = 'com.docker.network.driver.mtu';
/** Runs a task on the network, then `command`, and removes the service. */
const withService = (options: string, command: string): string =>
  `docker service create --quiet --update-monitor 100ms --stop-grace-period 0s --name probed ${options} >/dev/null; ${command}; docker service rm probed >/dev/null`;
const task = '$(docker ps -q --filter label=com.docker.swarm.service.name=probed)';

export const networkCreateProbes: Readonly<Record<string, NetworkProbe | string>> = {
  Name: { value: 'named-network', host: hasAddress.host.replace('$net', 'named-network'), prints: '1' },
  Driver: {
    value: 'macvlan',
    also: { Options: { parent: 'eth0' }, 'IPAM.Config[].Subnet': '172.31.1.0/24' },
    host: `docker run --rm --network $net --ip 172.31.1.200 ubuntu ping -c1 -W20 172.31.1.1 | grep -c "1 packets received"`,
    prints: '1',
  },
  Scope: {
    value: 'swarm',
    host: withService('--network $net ubuntu sleep 1000', `docker exec ${task} ip -o -4 address show eth0 | wc -l`),
    prints: '1',
  },
  Internal: { value: true, host: `${inside('ip route')} | grep -c default`, prints: '0' },
  Attachable: { value: true, also: { Driver: 'overlay' }, ...hasAddress },
  ConfigOnly: {
    value: true,
    also: { Options: { [mtu]: '1400' } },
    host: [
      'docker network create --config-from $net derived >/dev/null',
      'docker run --rm --network derived ubuntu cat /sys/class/net/eth0/mtu',
      'docker network rm derived >/dev/null',
    ].join('; '),
    prints: '1400',
  },
  'ConfigFrom.Network': {
    value: 'network-settings',
    prepare: 'docker network create --config-only --subnet 172.29.9.0/24 network-settings',
    host: `${inside('ip -o -4 address show eth0')} | grep -o 172.29.9.2/24`,
    prints: '172.29.9.2/24',
  },
  'IPAM.Driver': { value: 'default', ...hasAddress },
  'IPAM.Config[].Subnet': {
    value: '172.29.1.0/24',
    also: {
      'IPAM.Config[].IPRange': '172.29.1.128/25',
      'IPAM.Config[].AuxiliaryAddresses': { printer: '172.29.1.128' },
      'IPAM.Config[].Gateway': '172.29.1.129',
    },
    host: inside(`sh -c 'ip -o -4 address show eth0; ip route' | grep -o -e 172.29.1.130/24 -e "default via [0-9.]*"`),
    prints: '172.29.1.130/24\ndefault via 172.29.1.129',
  },
  'IPAM.Config[].IPRange': 'IPAM.Config[].Subnet',
  'IPAM.Config[].Gateway': 'IPAM.Config[].Subnet',
  'IPAM.Config[].AuxiliaryAddresses': 'IPAM.Config[].Subnet',
  EnableIPv4: { value: true, ...hasAddress },
  EnableIPv6: { value: true, host: `${inside('ip -o -6 address show eth0 scope global')} | wc -l`, prints: '1' },
  Options: { value: { [mtu]: '1400' }, host: inside('cat /sys/class/net/eth0/mtu'), prints: '1400' },
  Labels: { value: { team: 'blue' }, host: 'docker network ls --quiet --filter label=team=blue | wc -l', prints: '1' },
  Ingress: {
    value: true,
    also: { Driver: 'overlay', 'IPAM.Config[].Subnet': '10.253.0.0/24' },
    prepare: 'yes | docker network rm ingress',
    host: withService(
      '--publish 8099:80 ubuntu httpd -f -p 80 -h /etc',
      'curl -s --retry 20 --retry-delay 1 --retry-all-errors -m 2 http://172.31.1.5:8099/os-release | head -c 6',
    ),
    prints: 'PRETTY',
  },
};

/** The network that containers connect to, and the body that connects a container. */
export const connectedNetwork = 'docker network create --ipv6 --subnet 172.29.8.0/24 --subnet fd00:29::/64 connected';
const endpoint = (name: string): string => `EndpointConfig.${name}`;
const address = endpoint('IPAMConfig.IPv4Address');

/** All fields are sent at once. `$id` is the container. */
export const networkConnectProbes: Readonly<Record<string, { value: unknown; run: string; prints: string } | string>> =
  {
    Container: { value: 'probed', run: 'ls /sys/class/net | grep -c lan0', prints: '1' },
    [address]: {
      value: '172.29.8.77',
      run: 'ip -o address show lan0 | grep -o 172.29.8.77/24',
      prints: '172.29.8.77/24',
    },
    [endpoint('IPAMConfig.IPv6Address')]: {
      value: 'fd00:29::77',
      run: 'ip -o address show lan0 | grep -o fd00:29::77/64',
      prints: 'fd00:29::77/64',
    },
    [endpoint('IPAMConfig.LinkLocalIPs')]: {
      value: ['fe80::77'],
      run: 'ip -o address show lan0 | grep -o fe80::77/64',
      prints: 'fe80::77/64',
    },
    [endpoint('MacAddress')]: {
      value: '02:42:00:00:00:77',
      run: 'cat /sys/class/net/lan0/address',
      prints: '02:42:00:00:00:77',
    },
    [endpoint('Aliases')]: { value: ['nickname'], run: 'nslookup -type=a nickname | grep -c 172.29.8.77', prints: '1' },
    [endpoint('Links')]: { value: ['nickname:me'], run: 'nslookup -type=a me | grep -c 172.29.8.77', prints: '1' },
    [endpoint('DriverOpts')]: {
      value: {
        'com.docker.network.endpoint.ifname': 'lan0',
        'com.docker.network.endpoint.sysctls': 'net.ipv4.conf.IFNAME.log_martians=1',
      },
      run: 'cat /proc/sys/net/ipv4/conf/lan0/log_martians',
      prints: '1',
    },
    [endpoint('GwPriority')]: { value: 1, run: 'ip route | grep default', prints: 'default via 172.29.8.1 dev lan0' },
  };

export const networkDisconnectProbes = {
  Container: {
    value: 'probed',
    run: 'ls /sys/class/net | grep -c lan0; ip route | grep -c "default.*eth0"',
    prints: '0\n1',
  },
} as const;
