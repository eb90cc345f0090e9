/** Probes for the fields of a container's endpoint on a network. */
import type { Probes } from './probe.ts';

/** The network that all probes of this file use. */
export const probedNetwork = 'options-network';

const prefix = 'NetworkingConfig.EndpointsConfig.*.';
const address = `${prefix}IPAMConfig.IPv4Address`;
const create = `docker network create --ipv6 --subnet 172.30.0.0/24 --subnet fd00:30::/64 ${probedNetwork}`;

export const endpointProbes: Probes = {
  [address]: {
    value: '172.30.0.77',
    also: {
      'HostConfig.NetworkMode': probedNetwork,
      [`${prefix}IPAMConfig.IPv6Address`]: 'fd00:30::77',
      [`${prefix}MacAddress`]: '02:42:ac:1e:00:99',
      [`${prefix}IPAMConfig.LinkLocalIPs`]: ['169.254.7.7'],
      [`${prefix}Aliases`]: ['nickname'],
      [`${prefix}Links`]: ['options-linked:friend'],
    },
    prepare: `${create}; docker run -d --name options-linked --network ${probedNetwork} --ip 172.30.0.66 ubuntu sleep 1000`,
    run: [
      'ip -o address show eth0 | grep -o -e 172.30.0.77/24 -e fd00:30::77/64',
      'ip -o address show eth0 | grep -c 169.254.7.7/16',
      'cat /sys/class/net/eth0/address',
      'nslookup -type=a nickname | grep -c 172.30.0.77; nslookup -type=a friend | grep -c 172.30.0.66',
    ].join('; '),
    prints: '172.30.0.77/24\nfd00:30::77/64\n1\n02:42:ac:1e:00:99\n1\n1',
    group: 'set 6',
  },
  [`${prefix}GwPriority`]: {
    value: 1,
    also: {
      'HostConfig.NetworkMode': 'bridge',
      [`${prefix}DriverOpts`]: {
        // `$&` is a pattern of String.replace.
        'com.docker.network.endpoint.ifname': 'lan$&',
        'com.docker.network.endpoint.sysctls': 'net.ipv4.conf.IFNAME.log_martians=1',
      },
    },
    prepare: create,
    run: 'ip route | grep default; cat /proc/sys/net/ipv4/conf/lan??/log_martians',
    prints: /^default via 172.30.0.1 dev lan\$& *\n1$/,
    group: 'set 5',
  },
  [`${prefix}DriverOpts`]: `${prefix}GwPriority`,
  [`${prefix}IPAMConfig.IPv6Address`]: address,
  [`${prefix}IPAMConfig.LinkLocalIPs`]: address,
  [`${prefix}MacAddress`]: address,
  [`${prefix}Aliases`]: address,
  [`${prefix}Links`]: address,
};
