/** Packets that have left the host. Nobody here sees where they end, so most causes are only possible. Pure. */

import { smallMtu, unsteadyCauses } from '../../causes/unsteady.ts';
import type { Possibility } from '../../model/findings.ts';
import { type Finding, here } from '../wording.ts';
import type { HostTrial, Trial } from './types.ts';

/** Most providers of servers block these ports, against spam. */
const mailPorts = [25, 465, 587];
/** RFC 792 and RFC 1812: port unreachable, and the three kinds of "administratively prohibited". */
const rejections = [3, 9, 10, 13];

export function beyondHost(trial: Trial, host: HostTrial): Finding {
  const { answers, pings } = trial.container;
  if (answers.includes('accepted')) return unsteady(trial, 'only some connections are accepted');
  if (host.stranger !== undefined) return answeredByStranger(trial, host.stranger);
  if (host.answer === 'accepted') return onlyForHost(trial);
  if (answers.includes('reset')) return refused(trial);
  if (host.way?.isUnresolved) return unresolved(trial, host.way.gateway, host.way.link);
  return pings?.error ? reported(trial, pings.error) : silent(trial, host);
}

const atServer = ({ address, port }: Trial): Possibility => ({
  cause: `no program listens on port ${port} at ${address}: the server is stopped, or listens on another port or only on 127.0.0.1`,
  test: `on ${address}: ss -ltn sport = :${port}`,
});

const firewall = ({ address, port, seen, container }: Trial, verb: string): Possibility => {
  const source = seen.leftHostAs ?? container.way.source;
  return {
    cause: `a firewall of the server or on the way, such as a security group, an allow list or a ban, ${verb} port ${port} from ${source}`,
    test: `on ${address}, see whether the packets arrive: tcpdump -ni any host ${source} and port ${port}`,
    remedy: `allow ${source} to reach port ${port} there`,
  };
};

/** A router in front of the swarm may forward the port for everybody but the machines behind it. */
const hairpin = ({ publisher, address, port, isNode }: Trial): Possibility[] =>
  publisher === undefined || isNode
    ? []
    : [
        {
          cause: `${address} is the public address of ${publisher}, and its router does not forward connections from inside (hairpin NAT)`,
          test: `from another network, this connects: nc -vz ${address} ${port}`,
          remedy: `connect to ${publisher} by its name on a common network, or give it the public name as an alias there`,
        },
      ];

const published = ({ publisher, port, isNode }: Trial): Possibility[] =>
  isNode && publisher !== undefined
    ? [
        {
          cause: `no task of ${publisher} listens behind the published port, or only other nodes publish it`,
          test: `skein trace outside :${port}`,
        },
      ]
    : [];

function answeredByStranger({ node, address, port, publisher }: Trial, stranger: string): Finding {
  const direct =
    publisher === undefined
      ? `connect to ${stranger} directly`
      : `connect to ${publisher} by its name on a common network`;
  return {
    hop: here(node, 'outside', `the reply comes from ${stranger} instead of ${address}`),
    because: `a router forwards ${address}:${port} to ${stranger}, whose replies do not pass that router, so no client accepts them: it lacks hairpin NAT`,
    fix: `${direct}, or turn on hairpin NAT (NAT loopback) in the router`,
  };
}

function refused(trial: Trial): Finding {
  return {
    hop: here(trial.node, 'outside', `${trial.address} refuses port ${trial.port}`),
    possible: [...published(trial), atServer(trial), ...hairpin(trial), firewall(trial, 'rejects')],
  };
}

function unresolved({ node, address }: Trial, gateway: string, link: string): Finding {
  const hop = here(node, link, `nobody answers ARP for ${gateway || address} on ${link}`);
  const route: Possibility = {
    cause: `a route of ${node}, or the length of its subnet, leads ${address} to the wrong link or router`,
    test: `on ${node}: ip route get ${address}; ip route`,
  };
  const gone: Possibility = {
    cause: `${gateway ? `the router ${gateway}` : 'the server'} is off, or has another address now`,
    test: `from another machine on that network: ping ${gateway || address}`,
  };
  return { hop, possible: [gone, route] };
}

function reported(trial: Trial, { from, code, isLoop }: { from: string; code: number; isLoop: boolean }): Finding {
  const { node, address, port } = trial;
  const test = `on ${node}: traceroute -n -T -p ${port} ${address}`;
  if (isLoop)
    return {
      hop: here(node, 'outside', `${from} reports that the packet has passed too many routers`),
      possible: [
        { cause: 'the routers on the way form a loop', test },
        { cause: 'the container sends with too small a TTL', test: 'in the container: sysctl net.ipv4.ip_default_ttl' },
      ],
    };
  if (rejections.includes(code))
    return {
      hop: here(node, 'outside', `${from} rejects the packet with ICMP`),
      because: `a firewall at ${from} rejects connections to ${address}:${port}`,
      fix: `allow ${trial.seen.leftHostAs ?? trial.container.way.source} to reach port ${port} in the firewall at ${from}`,
    };
  return {
    hop: here(node, 'outside', `${from} reports that ${address} is unreachable`),
    possible: [
      {
        cause: 'the server is off, or has another address now',
        test: `from a machine on its network: ping ${address}`,
      },
      { cause: `${from} has no route to it, or its firewall rejects the packets`, test },
    ],
  };
}

function silent(trial: Trial, { way, defaultLink }: HostTrial): Finding {
  const { node, address, port, container } = trial;
  const hop = here(node, 'outside', `no reply comes from ${address}`);
  const mail: Possibility = {
    cause: `the provider of ${node} blocks the port ${port} for outgoing mail`,
    test: `from another network, this connects: nc -vz ${address} ${port}`,
    remedy: 'ask the provider to open the port, or send through a relay on another port',
  };
  const filters = [...(mailPorts.includes(port) ? [mail] : []), ...hairpin(trial), firewall(trial, 'drops')];
  if (container.pings?.answered[0]) {
    const queue = {
      cause: 'the server accepts no connections, so its queue is full',
      test: `on ${address}, Recv-Q is above Send-Q: ss -ltn sport = :${port}`,
    };
    return { hop, possible: [...filters, queue] };
  }
  const detour = {
    cause: `a route of ${node}, such as a VPN's, leads the address over ${way?.link}, where it does not answer`,
    test: `on ${node}: ip route get ${address}; ping -I ${defaultLink} ${address}`,
  };
  const gone = {
    cause: 'the server is off, has another address now, or has no route back',
    test: `from a machine on its network: ping ${address}`,
  };
  const isDetour = way !== undefined && defaultLink !== '' && way.link !== defaultLink;
  return { hop, possible: [...(isDetour ? [detour] : []), ...filters, gone] };
}

/** The packets of the container and of the host have left from the same address, or the host does not carry the container's. */
function onlyForHost(trial: Trial): Finding {
  const { node, address, port, seen } = trial;
  if (seen.leftHostAs === undefined)
    return {
      hop: here(node, 'outside', `${address} does not accept ${trial.container.way.source}`),
      possible: [firewall(trial, 'stops')],
    };
  const { hop, possible = [] } = unsteady(trial, `${address} accepts the host, but not the container`);
  const others: Possibility[] = [
    {
      cause: `${node} sends its own connections through a proxy or VPN, and not those of containers`,
      test: `on ${node}: ip rule; nft list ruleset | grep -i 'redirect\\|tproxy\\|mark'`,
    },
    {
      cause: 'a router drops packets that another machine has forwarded, by their TTL',
      test: `on ${node}, this fails, too: traceroute -n -T -p ${port} -f 63 -m 63 ${address}`,
    },
  ];
  return { hop, possible: [...others, ...possible.slice(0, 1)] };
}

function unsteady({ node, address, port }: Trial, text: string): Finding {
  return { hop: here(node, 'outside', text), possible: unsteadyCauses(node, address, port) };
}

export function largePacketsLost({ node, address, container: { size, network } }: Trial): Finding {
  return {
    hop: here(node, 'outside', `packets of ${size} bytes get no reply, and no router reports why`),
    possible: [
      smallMtu(node, address, network.name),
      { cause: 'only large pings are filtered', test: 'a large upload to the server completes' },
    ],
  };
}
