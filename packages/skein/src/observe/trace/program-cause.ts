/** Why a packet that has reached the container is not answered as it should be. Pure. */

import type { Evidence, Hop, JsonListener, Side } from '../model/trace.ts';
import { wrongInterface } from './interface-cause.ts';
import { type Finding, here, ok, timeLeft } from './wording.ts';

/** @returns undefined if the container answers. */
export function causeAtProgram(evidence: Evidence, far: Side, hops: Hop[]): Finding | undefined {
  const { port, problem, protocol, target } = evidence;
  const listeners = far.inside?.listeners ?? [];
  const isAnswered = far.seen.some(
    ({ link, direction, way }) => link === 'container' && direction === 'out' && way === 'back',
  );
  if (problem === 'refused' || problem === 'no listener') return notListening(evidence, far, listeners);
  if (isAnswered) {
    hops.push(ok(far.node, 'program', port === 0 ? `${target.name} replied` : `port ${port} answers`));
    return undefined;
  }
  const drop = far.drops.find(({ where, rule }) => where === 'container' && rule !== '' && !isWait(rule));
  if (drop !== undefined) {
    return {
      hop: here(far.node, 'firewall', "dropped in the container's own namespace by", [drop.rule, drop.text]),
      fix: `allow ${evidence.source.address} in this rule; Skein did not create it`,
    };
  }
  const wrong = wrongInterface(far);
  if (wrong !== undefined) return wrong;
  if (far.waitsMs !== undefined) return waitsForPort(evidence, far, listeners, far.waitsMs);
  // The table outlives the daemon that knew its time.
  if (far.drops.some(({ rule }) => isWait(rule))) return notListening(evidence, far, listeners);
  const full = listeners.find(({ waiting, limit }) => protocol === 'tcp' && limit > 0 && waiting > limit);
  if (full !== undefined) {
    return {
      hop: here(far.node, 'program', `the accept queue of port ${port} is full: ${full.waiting} connections wait`, [
        `the program allows ${full.limit}`,
      ]),
      because: 'the program does not accept connections fast enough, or hangs',
      fix: `look at the logs of ${target.name}, or restart it`,
    };
  }
  // The reply cannot leave the container, which the way back explains.
  return undefined;
}

/** That table drops the refusals of a new task, so that clients try again. */
const isWait = (rule: string): boolean => rule.includes(' skein-wait,');

/** @returns whether the socket gets the connections to this address. */
export const serves = ({ address }: JsonListener, own: string): boolean => ['0.0.0.0', '::', own].includes(address);

function waitsForPort(evidence: Evidence, far: Side, listeners: readonly JsonListener[], waitsMs: number): Finding {
  const { port, target } = evidence;
  const closed = notListening(evidence, far, listeners);
  if (closed === undefined)
    return { hop: here(far.node, 'program', `port ${port} has just opened`), fix: 'run the trace again', waitsMs };
  const because = `${target.name} is new, so the connection waits for the port to open (${timeLeft(waitsMs)})`;
  return { ...closed, because, waitsMs };
}

function notListening(evidence: Evidence, far: Side, listeners: readonly JsonListener[]): Finding | undefined {
  const { port, protocol } = evidence;
  const address = far.endpoint?.address ?? '';
  if (listeners.some((each) => serves(each, address))) return undefined;
  const [narrow] = listeners;
  const number = `${protocol === 'udp' ? 'UDP ' : ''}port ${port}`;
  if (narrow === undefined) return nobodyListens(evidence, far, number);
  return {
    hop: here(far.node, 'program', `the program listens only on ${narrow.address}:${port}`, [
      `should be 0.0.0.0:${port}`,
    ]),
    fix: `make the program listen on 0.0.0.0:${port}`,
  };
}

function nobodyListens({ protocol, target, client }: Evidence, { node, inside }: Side, number: string): Finding {
  const hop = (...details: string[]): Hop =>
    here(node, 'program', `no program listens on ${number}`, details.length > 0 ? details : undefined);
  const [other, ports] = [protocol === 'tcp' ? 'udp' : 'tcp', inside?.otherPorts?.join(', ')];
  // Only the trace of a published port has a client beside its source.
  const isPublished = client !== undefined;
  if (inside?.hasOtherProtocol)
    return {
      hop: hop(`one listens there with ${other.toUpperCase()}`),
      fix: isPublished ? `publish the port with /${other}` : `use ${other.toUpperCase()}`,
    };
  if (!ports) return { hop: hop(), fix: `check in its log whether the program in ${target.name} has started` };
  return {
    hop: hop(`only on ${ports}`),
    fix: isPublished ? `make port ${ports} the target: --publish PUBLISHED:TARGET` : `connect to port ${ports}`,
  };
}
