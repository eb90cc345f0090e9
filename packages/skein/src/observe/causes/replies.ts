/** Says why the reply to a client of a published port goes astray, and what helps. For the doctor and the trace. Pure. */
import type { ReplyStep, ReplyWay } from '../model/client-facts.ts';
import type { Explanation } from '../model/findings.ts';

const gatewayBridge = 'docker_gwbridge';

/** @returns `the reply leaves by eth0 to 10.0.0.1`. */
export function stepText({ link, gateway, subnet, network, table }: ReplyStep): string {
  if (link === '') return 'there is no route for the reply';
  const where =
    subnet === undefined ? '' : `, into the subnet ${subnet}${network && network !== link ? ` of ${network}` : ''}`;
  return `the reply leaves by ${link}${gateway ? ` to ${gateway}` : ''}${where}${table ? ` (table ${table})` : ''}`;
}

export function placeText({ place }: ReplyStep, { publisher }: ReplyWay, hostname: string): string {
  if (place === 'host') return `on ${hostname}`;
  return `in ${place === 'entrance' ? "the routing mesh's entrance" : publisher} on ${hostname}`;
}

/** @param last the step with the fault. */
export function explainReply(way: ReplyWay, last: ReplyStep, hostname: string): Explanation {
  if (way.fault === 'subnet') {
    const effect = way.isFiltered ? 'rp_filter drops their requests' : `replies stay on ${hostname}`;
    const because = `the clients have addresses in the subnet ${last.subnet} of ${last.network}, so ${effect}`;
    return { because, remedy: subnetRemedy(way, last, hostname) };
  }
  if (last.place !== 'host') return insideCause(way, last, hostname);
  const remedy = `route the clients' subnet back. For this client, on ${hostname}: ${routeBack(way, last)}`;
  const filtered = way.isFiltered ? ', so rp_filter drops their requests' : '';
  if (way.fault === 'no route') return { because: `${hostname} has no route to the clients${filtered}`, remedy };
  const links = `requests come by ${way.arrival?.link}, but ${hostname} routes replies over ${last.link}`;
  if (way.isFiltered) return { because: `${links}${filtered}`, remedy };
  const test = `on ${hostname}: tcpdump -ni any host ${way.client}`;
  return {
    possible: [
      {
        cause: `${links}, where a VPN or a router drops them`,
        test: `${test} shows repeated SYNs and their replies on different links`,
      },
      {
        cause: 'the requests have forged addresses, and nobody waits for a reply',
        test: 'a client at this address connects',
      },
    ],
    remedy,
  };
}

function insideCause({ publisher, fault, client }: ReplyWay, last: ReplyStep, hostname: string): Explanation {
  if (last.place === 'entrance') {
    const because = `the routes of the routing mesh's entrance on ${hostname} were changed`;
    return {
      because,
      remedy: `on ${hostname}: find the route to ${client} with "nsenter --net=${last.namespace} ip route", and delete it`,
    };
  }
  const what =
    fault === 'no route' ? 'has no route to the clients' : `routes replies over ${last.link}, and not back to its host`;
  return {
    because: `${publisher} ${what}`,
    remedy: `exempt the clients' subnet from the VPN or the routes inside ${publisher}, or publish the port of a service in mode ingress`,
  };
}

function routeBack({ client, arrival }: ReplyWay, { table }: ReplyStep): string {
  const ip = client.includes(':') ? 'ip -6' : 'ip';
  const route = `${ip} route replace ${client} via ${arrival?.router ?? 'ROUTER'}${arrival ? ` dev ${arrival.link}` : ''}`;
  return table === undefined ? route : `${route} table ${table}`;
}

function subnetRemedy(way: ReplyWay, last: ReplyStep, hostname: string): string {
  const { network, place, isOverlay } = last;
  if (isOverlay)
    return `create the network ${network} again with another --subnet, or publish the port of a service in mode ingress`;
  const masquerade = `${way.client.includes(':') ? 'ip6tables' : 'iptables'} -t nat -A POSTROUTING -s ${way.client} -m conntrack --ctstate DNAT -j MASQUERADE`;
  const commands = [routeBack(way, last), ...(place === 'host' ? [] : [masquerade])].join('; ');
  return `${moveOf(network)}. For this client until the next reboot, only if no container has its address, on ${hostname}: ${commands}`;
}

function moveOf(network: string | undefined): string {
  if (network === gatewayBridge)
    return `give ${gatewayBridge} another subnet, one node at a time: let it leave the swarm (demote a manager first; the only manager cannot), run "docker network create --subnet SUBNET -o com.docker.network.bridge.enable_icc=false ${gatewayBridge}", and join again. The setting default-address-pools does that for new nodes`;
  if (network === 'bridge' || network === 'skein0')
    return 'set "bip" in daemon.json to another subnet, and restart skeind while the network bridge has no containers';
  if (network === 'docker0')
    return `set "bip" in dockerd's daemon.json to another subnet, or delete docker0 if dockerd is gone`;
  return `create the network or bridge ${network} again with another subnet`;
}
