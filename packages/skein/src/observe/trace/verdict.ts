/**
 * Finds the hop at which a packet is lost, from what both hosts saw and what their tables contain. Pure. The captured
 * packets decide how far a packet came. The tables only explain why it came no further.
 */
import { tunnelOverhead, wireguardOverhead } from '../causes/overhead.ts';
import { causesOfLostTcp, causesOfSilence, type TunnelEnd } from '../causes/tunnel.ts';
import type { Possibility } from '../model/findings.ts';
import type { Cause, Drop, Evidence, Hop, Side, Sighting } from '../model/trace.ts';
import { wrongInterface } from './interface-cause.ts';
import { causeAtProgram } from './program-cause.ts';
import { type Finding, here, nameOfDrop, ok, restartCommand } from './wording.ts';

const defaultPort = 4789;

/** One direction of the way. */
interface Journey {
  readonly evidence: Evidence;
  readonly way: Sighting['way'];
  readonly from: Side;
  readonly to: Side | null;
  /** Address of the receiver. */
  readonly address: string;
}

export function explain(evidence: Evidence): Cause {
  const { near, far, source, target, problem } = evidence;
  const there: Journey = { evidence, way: 'there', from: near, to: far, address: target.address };
  const hops: Hop[] = [];
  // Nothing was watched, because everything replies. Only the program is in question.
  if (problem === 'no listener' && near.seen.length === 0) {
    if (far === null) return { hops, because: `${target.node} was not asked: ${evidence.farProblem}` };
    const silent = causeAtProgram(evidence, far, hops);
    return silent === undefined ? { hops } : { hops: [silent.hop], because: silent.because, fix: silent.fix };
  }
  const finish = ({ hop, ...rest }: Finding): Cause => ({ hops: [...hops, hop], ...rest });
  if (source.address === target.address) {
    hops.push(ok(near.node, 'lo', `${source.name} connects to itself: the packet stays in the container`));
    const lost = problem === 'none' ? undefined : causeAtProgram(evidence, far ?? near, hops);
    return lost === undefined ? { hops } : finish(lost);
  }
  const lostThere = travel(there, hops);
  if (lostThere !== undefined) return finish(lostThere);
  if (far === null) return { hops, ...seenFromOutside(evidence) };
  const atProgram = causeAtProgram(evidence, far, hops);
  if (atProgram !== undefined) return finish(atProgram);
  const back: Journey = { evidence, way: 'back', from: far, to: near, address: source.address };
  const lostBack = travel(back, hops) ?? refusedBySource(evidence);
  if (lostBack !== undefined) return finish(lostBack);
  return problem === 'none' ? { hops } : { hops, tested: ['the same again: packets arrive and are answered now'] };
}

/** The evidence of a host's other endpoints, if the host cannot be asked. */
function seenFromOutside(evidence: Evidence): Omit<Cause, 'hops'> {
  const {
    target: { node, name },
    near,
    farProblem,
    neighboursReply,
    answersPing,
  } = evidence;
  if (neighboursReply === undefined) return { because: `${node} was not asked: ${farProblem}` };
  if (neighboursReply)
    return {
      because: `other addresses on ${node} reply, so the packets are lost in ${name}: look at its firewall and its program`,
    };
  const possible = causesBetween(near, { hostname: node, address: near.rows.vtep }, answersPing);
  const down = { cause: `${node} is down`, test: `on ${near.node}: ping ${near.rows.vtep}` };
  return { tested: [`no other address on ${node} replies`], possible: answersPing ? possible : [down, ...possible] };
}

const endOf = ({ node, outerAddress, vtep, underlay }: Side): TunnelEnd => ({
  hostname: node,
  address: outerAddress ?? vtep,
  link: underlay.link,
});

function causesBetween(from: Side, to: TunnelEnd, answersPing: boolean | undefined): Possibility[] {
  const port = from.port || defaultPort;
  return answersPing ? causesOfLostTcp(port, [endOf(from), to], to) : causesOfSilence(port, endOf(from), to);
}

/** Follows the packet, and adds a hop for each place that it reached. @returns where it was lost. */
function travel(journey: Journey, hops: Hop[]): Finding | undefined {
  const { way, from, to, evidence, address } = journey;
  const what = way === 'there' ? 'packet' : 'reply';
  const owner = way === 'there' ? evidence.source.name : evidence.target.name;
  const arrived = to !== null && isSeen(journey, to, 'container', 'in');
  const isOnWay =
    arrived || isSeen(journey, from, 'underlay', 'out') || (to !== null && isSeen(journey, to, 'underlay', 'in'));
  if (!isOnWay && !isSeen(journey, from, 'container', 'out')) return stuckInContainer(journey);
  const link = from.endpoint?.interfaceName ?? 'container';
  hops.push(ok(from.node, link, `${what} to ${address} left ${owner}`));
  const destination = way === 'there' ? evidence.target.name : evidence.source.name;
  const arrival = ok(to?.node ?? '', to?.endpoint?.interfaceName ?? 'container', `${what} arrived in ${destination}`);
  if (to?.node === from.node) {
    if (!arrived) return lostOnBridge(journey, to);
    hops.push(arrival);
    return undefined;
  }
  const lost = lostBeforeUnderlay(journey, isOnWay);
  if (lost !== undefined) return lost;
  const [, vtep = from.rows.vtep] = sightings(journey, from, 'underlay', 'out')[0]?.vtep ?? [];
  hops.push(ok(from.node, 'underlay', `sent to ${vtep}, VXLAN ${from.network.vni}${mannerOf(from)}`));
  if (to === null) {
    hops.push({ node: evidence.target.node, place: 'underlay', text: evidence.farProblem, state: 'not asked' });
    return undefined;
  }
  if (!arrived && !isSeen(journey, to, 'underlay', 'in')) return lostBetweenHosts(journey, to);
  if (!arrived) return lostInTunnel(journey, to);
  hops.push(arrival);
  return undefined;
}

const mannerOf = ({ network, fastPath }: Side): string =>
  network.encrypted ? ', encrypted' : fastPath ? ', fast path' : '';

function sightings(
  { way, evidence }: Journey,
  side: Side,
  link: Sighting['link'],
  direction: Sighting['direction'],
): Sighting[] {
  // If only large packets are lost, the small ones say nothing.
  const least = evidence.problem === 'full size' && way === 'there' ? evidence.largest + 1 : 0;
  return side.seen.filter(
    (each) => each.link === link && each.direction === direction && each.way === way && each.size >= least,
  );
}

const isSeen = (...[journey, side, link, direction]: Parameters<typeof sightings>): boolean =>
  sightings(journey, side, link, direction).length > 0;

const dropIn = (side: Side, ...places: Drop['where'][]): Drop | undefined =>
  side.drops.find(({ where, rule }) => places.includes(where) && rule !== '') ??
  side.drops.find(({ where, text }) => places.includes(where) && text === 'NETFILTER_DROP');

/** The packet did not leave the container. */
function stuckInContainer(journey: Journey): Finding {
  const { from, address } = journey;
  const { endpoint, inside, node } = from;
  if (endpoint === null || inside === null) {
    const text = `${journey.way === 'there' ? 'the source' : 'the target'} is not on this node any more`;
    return { hop: here(node, 'container', text), because: 'the task has moved or ended', fix: 'run the trace again' };
  }
  const { interfaceName } = endpoint;
  if (inside.link === null || !inside.link.up || !inside.hasAddress) {
    const missing =
      inside.link === null ? 'does not exist' : inside.link.up ? `has lost ${endpoint.address}` : 'is down';
    return {
      hop: here(node, interfaceName, `interface ${interfaceName} ${missing}`),
      because: 'something in the container, or an administrator, has changed it',
      fix: restartCommand(endpoint.name),
    };
  }
  if (inside.route.link !== interfaceName) {
    const towards = (journey.way === 'back' && journey.evidence.client) || address;
    const actual = inside.route.link === '' ? `no route to ${towards}` : `${towards} is routed to ${inside.route.link}`;
    return {
      hop: here(node, 'route', actual, [`should be routed to ${interfaceName}`]),
      because: 'the route has been removed or replaced in the container',
      fix: restartCommand(endpoint.name),
    };
  }
  const drop = dropIn(from, 'container');
  if (drop !== undefined) return dropped(from, drop, "in the container's own namespace");
  const isResolved = !['', 'incomplete', 'failed', 'none'].includes(inside.neighbour);
  if (!isResolved) return wrongRow(journey) ?? unresolved(journey);
  return lostSomewhere(from, interfaceName, 'the packet did not leave the container');
}

/** Nobody answers ARP for an address that is on the same host, or whose row is correct. */
function unresolved({ from, address }: Journey): Finding {
  return {
    hop: here(from.node, 'neighbour', `nobody answers ARP for ${address}`),
    because: 'the container with this address is gone, or its interface is down',
    fix: 'docker service ps shows whether the task runs',
  };
}

function dropped({ node }: Side, drop: Drop, where: string): Finding {
  const lines = [drop.rule, drop.text].filter((line) => line !== '' && line !== 'NETFILTER_DROP');
  const isOwn = / skein(-|,)/.test(drop.rule);
  return {
    hop: here(
      node,
      'firewall',
      `dropped ${where} by`,
      lines.length > 0 ? lines : ['a firewall rule that nft does not list'],
    ),
    fix: isOwn
      ? 'this is a rule of Skein: please report it with the output of this trace'
      : 'change this rule; Skein did not create it',
  };
}

function lostSomewhere(side: Side, place: string, text: string): Finding {
  const reasons = [...new Set(side.drops.filter(({ rule }) => rule === '').map(nameOfDrop))];
  const details = reasons.length > 0 ? [`the kernel's reason: ${reasons.join(', ')}`] : undefined;
  return { hop: here(side.node, place, text, details) };
}

/** Compares the kernel's rows for the receiver with where it really is. */
function wrongRow(journey: Journey): Finding | undefined {
  const { from, to, address, evidence } = journey;
  if (to !== null && to.node === from.node) return undefined;
  // The receiving host knows best. Without it, the record has to do.
  const expected = (to?.endpoint ? to.vtep : '') || from.record?.vtep || '';
  const [, sentTo] = sightings(journey, from, 'underlay', 'out')[0]?.vtep ?? [];
  const actual = sentTo ?? (from.rows.mac === '' ? '' : from.rows.vtep);
  const other = to?.node ?? evidence.target.node;
  if (actual === expected && actual !== '') return undefined;
  const because =
    from.record === null
      ? `${from.node} has no record of ${address}`
      : from.record.vtep === expected
        ? 'another program has changed this row'
        : `${from.node} does not know that ${address} has moved`;
  const text = actual === '' ? `there is no row for ${address}` : `${address} points to ${actual}`;
  return {
    hop: here(from.node, 'peer row', text, [
      expected === '' ? 'and no record of it' : `should be ${expected} (${other})`,
    ]),
    because,
    fix: `restart skeind on ${from.node}; its containers keep running`,
  };
}

/** Two containers of one host: the packet left one, and did not reach the other. */
function lostOnBridge(journey: Journey, to: Side): Finding {
  return wrongInterface(to) ?? lostSomewhere(journey.from, 'bridge', 'the packet did not reach the other container');
}

function lostBeforeUnderlay(journey: Journey, isOnWay: boolean): Finding | undefined {
  const { from, to } = journey;
  if (isSeen(journey, from, 'underlay', 'out')) return wrongRow(journey);
  // The capture may have missed it.
  if (isOnWay) return undefined;
  const row = wrongRow(journey);
  if (row !== undefined) return row;
  const { vtep } = from.rows;
  const { neighbour, error } = from.underlay;
  if (error !== '') {
    return {
      hop: here(from.node, 'underlay', `no route to ${vtep}: ${error}`),
      fix: `add a route to ${vtep} on ${from.node}`,
    };
  }
  const drop = dropIn(from, 'host', 'network');
  if (drop !== undefined) return dropped(from, drop, `on its way to ${vtep}`);
  if (['incomplete', 'failed'].includes(neighbour)) {
    return {
      hop: here(from.node, 'underlay', `no host answers ARP for ${vtep}`),
      because: `${to?.node ?? journey.evidence.target.node} is down, or has lost this address`,
      fix: `check the host and its address ${vtep}`,
    };
  }
  if (from.network.encrypted) return lostEncrypted(from);
  return lostSomewhere(from, 'underlay', `the packet to ${vtep} did not leave this host`);
}

function lostEncrypted({ node, vtep: near, rows: { vtep: far } }: Side): Finding {
  return {
    hop: here(node, 'underlay', `the encrypted packet to ${far} does not arrive`),
    possible: [
      {
        cause: 'a firewall between the hosts drops ESP',
        test: `on ${far}, nothing arrives: tcpdump -ni any esp and host ${near}`,
        remedy: `open ESP (IP protocol 50) from ${near} to ${far}`,
      },
      { cause: 'the hosts have different keys', test: `on ${far}, XfrmInNoStates grows: cat /proc/net/xfrm_stat` },
    ],
  };
}

function lostBetweenHosts({ from, way, evidence }: Journey, to: Side): Finding {
  const near = endOf(from).address;
  if (evidence.problem !== 'full size' || way === 'back') {
    return {
      hop: here(to.node, 'underlay', `the packet from ${near} does not arrive`),
      possible: causesBetween(from, endOf(to), evidence.answersPing),
    };
  }
  const overhead = tunnelOverhead(from.vtep, from.network.encrypted);
  const outside = overhead + wireguardOverhead(from.outerAddress);
  const [wanted, passes] = [from.network.mtu + outside, evidence.largest + outside];
  return {
    hop: here(to.node, 'underlay', `not received; largest packet received: ${passes} bytes`),
    because: `a link between the hosts carries at most ${passes} bytes`,
    fix:
      `raise the MTU between ${from.node} and ${to.node} to ${wanted}, or recreate the network ` +
      `with --opt com.docker.network.driver.mtu=${evidence.largest + overhead}`,
  };
}

function lostInTunnel({ from, address }: Journey, to: Side): Finding {
  if (to.endpoint === null) {
    return {
      hop: here(to.node, 'tunnel', `packet arrived, but ${address} is not on this node`),
      because: 'the task has moved or ended',
      fix: 'run the trace again',
    };
  }
  if (to.vni !== to.network.vni || from.network.vni !== to.network.vni) {
    const actual = to.vni === 0 ? 'the tunnel device is missing' : `the tunnel device has VXLAN ${to.vni}`;
    return {
      hop: here(to.node, 'tunnel', actual, [`should be VXLAN ${from.network.vni}`]),
      because: 'another program has changed the device',
      fix: `restart skeind on ${to.node}; its containers keep running`,
    };
  }
  const drop = dropIn(to, 'host', 'network');
  if (drop !== undefined) return dropped(to, drop, 'on this host');
  return wrongInterface(to) ?? lostSomewhere(to, 'tunnel', `the packet did not reach ${to.endpoint.name}`);
}

/** The reply reached the source's interface, but not the program. */
function refusedBySource({ near, problem }: Evidence): Finding | undefined {
  const drop = dropIn(near, 'container');
  if (drop === undefined || problem !== 'no reply') return undefined;
  return dropped(near, drop, "in the source's own namespace");
}
