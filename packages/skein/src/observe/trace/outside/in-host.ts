/** Packets that the container's own host refuses, drops or misleads. Pure. */

import { isLoopback } from '../../model/connection-facts.ts';
import type { Possibility } from '../../model/findings.ts';
import { type Finding, here, nameOfDrop } from '../wording.ts';
import type { HostTrial, Trial } from './types.ts';

/** @returns undefined if the packets leave the host as they should, and no reply is lost in it. */
export function inHost(trial: Trial, host: HostTrial): Finding | undefined {
  if (trial.container.network.kind !== 'bridge') return undefined;
  return (
    repliesAstray(trial, host) ??
    byRule(trial) ??
    atHostItself(trial, host) ??
    notRouted(trial, host) ??
    misled(trial, host) ??
    unseen(trial, host)
  );
}

function byRule({ node, drops, address, port, seen, container }: Trial): Finding | undefined {
  const drop = drops.find(({ where, rule }) => where === 'host' && rule !== '');
  if (drop === undefined) return undefined;
  const { rule, text } = drop;
  const what = seen.hasReplyAtHost ? 'their replies' : 'them';
  const hop = here(node, 'firewall', `${seen.hasReplyAtHost ? 'reply ' : ''}dropped on this host by`, [rule, text]);
  if (text.includes('false source address'))
    return {
      hop,
      possible: [
        {
          cause: `a rule of routing on ${node} leads the replies away from the container's bridge, so Skein takes the sender for false`,
          test: `on ${node}, this should name the bridge: ip route get ${container.way.source} from ${address}; ip rule`,
          remedy: `on ${node}: ip rule add to ${container.way.subnet} lookup main priority 1`,
        },
        { cause: 'the container sends from an address that is not its own', test: 'in the container: ip address' },
      ],
    };
  if (/^table \w+ skein/.test(rule))
    return {
      hop,
      because: `Skein keeps the containers of ${container.network.name} away from this address: ${rule} (${text})`,
      fix: 'put the client and the server on one network, and connect by name; or use a port that the server publishes',
    };
  return {
    hop,
    because: `a firewall rule of ${node} stops ${what}: ${rule} (${text}); Skein did not create it`,
    fix: `on ${node}, accept packets from ${container.way.subnet} to ${address}:${port} and their replies before this rule: nft -a list ruleset`,
  };
}

function repliesAstray({ node, container: { way } }: Trial, { forwarding }: HostTrial): Finding | undefined {
  if (forwarding === undefined || forwarding.back === forwarding.from) return undefined;
  const { back, from } = forwarding;
  return {
    hop: here(node, 'route', `the route to ${way.source} leads ${back ? `over ${back}` : 'nowhere'}`, [
      `should lead over ${from}`,
    ]),
    because: `a route or a rule of routing on ${node}, such as a VPN's, leads the replies to ${way.source} ${back ? `over ${back}` : 'nowhere'} instead of ${from}`,
    fix: `on ${node}: ip route replace ${way.subnet} dev ${from}; ip rule add to ${way.subnet} lookup main priority 1`,
  };
}

function atHostItself(trial: Trial, { hasAddress, listeners }: HostTrial): Finding | undefined {
  const { node, address, port, publisher, translations, container } = trial;
  if (!hasAddress || !container.answers.includes('reset') || translations.length > 0) return undefined;
  if (publisher !== undefined)
    return {
      hop: here(node, 'program', `the published port ${port} of ${publisher} refuses the connection`),
      possible: [
        { cause: `${publisher} has no task that listens on the target port`, test: `skein trace outside :${port}` },
        {
          cause: `${publisher} publishes the port on another address only`,
          test: `on ${node}: ss -ltn sport = :${port}`,
        },
      ],
    };
  if (listeners.some((each) => ['0.0.0.0', '::', address].includes(each))) return undefined;
  const [narrow] = listeners;
  if (narrow === undefined)
    return {
      hop: here(node, 'program', `no program listens on port ${port}`),
      because: `${address} is ${node} itself, where no program listens on port ${port}, and no container publishes it`,
      fix: `start the server on ${node}, or connect to the host that has it. For a service, use its name and its own port`,
    };
  return {
    hop: here(node, 'program', `the program listens only on ${narrow}:${port}`),
    because: `the program on ${node} listens only on ${narrow}:${port}${isLoopback(narrow) ? ', which no container can reach' : ''}`,
    fix: `make the program on ${node} listen on ${address}, too`,
  };
}

function notRouted(
  { node, address, container }: Trial,
  { way, forwarding, hasAddress }: HostTrial,
): Finding | undefined {
  if (hasAddress || forwarding === undefined || forwarding.to !== '') return undefined;
  const hop = here(node, 'route', `the kernel sends the packet to ${address} nowhere`);
  if (way === undefined)
    return {
      hop,
      because: `${node} has no route to ${address}`,
      fix: `restore the route on ${node}, such as: ip route add default via GATEWAY`,
    };
  const setting = address.includes(':') ? 'net.ipv6.conf.all.forwarding' : 'net.ipv4.ip_forward';
  if (!forwarding.isOn)
    return { hop, because: `IP forwarding is off on ${node}`, fix: `on ${node}: sysctl -w ${setting}=1` };
  return {
    hop,
    possible: [
      { cause: `a rule of routing forbids the packets of ${container.way.subnet}`, test: `on ${node}: ip rule` },
      {
        cause: `forwarding is off for the link ${forwarding.from}`,
        test: `on ${node}, this should be 1: sysctl net.ipv4.conf.${forwarding.from}.forwarding`,
      },
    ],
  };
}

/** The host's own connection works, and the container's packets leave it in another way. */
function misled(trial: Trial, { way, forwarding, answer }: HostTrial): Finding | undefined {
  const { node, address, seen, translations, container } = trial;
  const [rule] = translations;
  if (answer !== 'accepted' || way === undefined || seen.hasReplyAtHost) return undefined;
  if (rule !== undefined && seen.leftHostAs !== way.source)
    return {
      hop: here(node, 'firewall', 'an address of the packet is changed by', [rule]),
      because: `a NAT rule of ${node} redirects the packets of containers, or changes their sender: ${rule}; Skein did not create it`,
      fix: `on ${node}, limit this rule so that it does not match packets from ${forwarding?.from ?? 'containers'}: nft -a list ruleset`,
    };
  if (forwarding === undefined || forwarding.to === '') return undefined;
  if (forwarding.to !== way.link)
    return {
      hop: here(node, 'route', `the packet leaves by ${forwarding.to}, and the host's own by ${way.link}`),
      because: `a rule of routing sends the packets of containers over ${forwarding.to}, where ${address} does not answer`,
      fix: `on ${node}, change the rule that matches ${container.way.subnet} or ${forwarding.from}: ip rule`,
    };
  if (seen.leftHostAs === container.way.source)
    return {
      hop: here(node, way.link, `no reply comes to the container's own address ${seen.leftHostAs}`),
      because: `masquerading is off for the bridge ${forwarding.from}, and no reply finds its way back to ${container.way.subnet}`,
      fix: `give ${address} a route back to the containers, or create their network again with --opt com.docker.network.bridge.enable_ip_masquerade=true`,
    };
  if (seen.leftHostAs === undefined || seen.leftHostAs === way.source) return undefined;
  return {
    hop: here(node, way.link, `no reply comes to ${seen.leftHostAs}`),
    because: `the packets of containers leave with the source address ${seen.leftHostAs}, and only those from ${way.source} are answered`,
    fix: `allow ${seen.leftHostAs} at the server, or create the network again with --opt com.docker.network.host_ipv4=${way.source}`,
  };
}

/** The packet or its reply is lost in the host, and no rule that nft lists has dropped it. */
function unseen(trial: Trial, { forwarding, hasAddress, way }: HostTrial): Finding | undefined {
  const { node, seen, drops, container, port } = trial;
  const isAnswered = container.answers.some((answer) => answer !== 'none');
  const isLost = seen.hasReplyAtHost ? !isAnswered : seen.leftHostAs === undefined && !way?.isUnresolved;
  if (!isLost || (forwarding === undefined && !hasAddress)) return undefined;
  const reasons = [...new Set(drops.filter(({ where }) => where === 'host').map(({ text }) => text))];
  const what = seen.hasReplyAtHost
    ? `the reply does not reach ${trial.client}`
    : 'the packet gets no further than this host';
  const why =
    reasons.length > 0 ? `; the kernel's reason: ${reasons.map((text) => nameOfDrop({ text })).join(', ')}` : '';
  const hop = here(node, 'host', what + why);
  const back: Possibility = {
    cause: "a rule of routing that depends on the link or on a mark, such as a VPN's, leads the packets astray",
    test: `on ${node}: ip rule`,
    remedy: `on ${node}: ip rule add to ${container.way.subnet} lookup main priority 1`,
  };
  const filter: Possibility = {
    cause: 'a rule of iptables-legacy, which nft does not list, stops or redirects them',
    test: `on ${node}, its counters grow: iptables-legacy -vnL; iptables-legacy -t nat -vnL`,
  };
  const table: Possibility = {
    cause: 'the table of connection tracking is full',
    test: `on ${node}: dmesg | grep 'table full'`,
    remedy: `on ${node}, raise net.netfilter.nf_conntrack_max`,
  };
  const queue: Possibility = {
    cause: `the program on ${node} accepts no connections, so its queue is full`,
    test: `on ${node}, Recv-Q is above Send-Q: ss -ltn sport = :${port}`,
  };
  const reverse: Possibility = {
    cause:
      'the reverse path filter (rp_filter) drops packets that arrive at another link than the route to their sender',
    test: `on ${node}, the failures end with: sysctl -w net.ipv4.conf.all.rp_filter=2`,
  };
  if (reasons.includes('NETFILTER_DROP')) return { hop, possible: [filter, table] };
  if (reasons.includes('IP_RPFILTER')) return { hop, possible: [reverse, back] };
  return { hop, possible: [...(hasAddress ? [queue] : []), back, filter] };
}
