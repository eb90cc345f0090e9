/** The source check without rules, for a container's port on any bridge. */
import {
  attachToLink,
  type BpfMap,
  type BpfProgram,
  detachFromLink,
  type LinkAttachment,
  type LinkTarget,
  linkPrograms,
} from '@skein/netlink';
import { bytesOf, encodeAccess, identityOf, indexKey, memberValue, nameless, portValue } from './entries.ts';
import { readObject } from './programs.ts';
import type { GuardedPort } from './types.ts';

/** Name in guard.bpf.c. */
const programName = 'skein_source';

/**
 * Lets only ARP, neighbour discovery and plain IP pass the port, and only from the endpoint's addresses. Each port has a program
 * of its own, which replaces an earlier one without a gap.
 * @throws Error if the kernel cannot run it.
 */
export function attachSourceCheck(
  port: Omit<LinkTarget, 'direction'>,
  { addresses, mac }: Pick<GuardedPort, 'addresses' | 'mac'>,
  attachment: LinkAttachment,
): void {
  const member = memberValue(identityOf(nameless), mac, true, encodeAccess({ ports: [], icmp: 'deny', other: 'deny' }));
  const value = portValue(member, { addresses, bridgeMac: mac });
  using program = loadSourceCheck((ports) => ports.set(bytesOf(indexKey(port.index)), bytesOf(value)));
  attachToLink({ ...port, direction: 'ingress' }, program, attachment, 'first');
}

/** @param fill writes the program's map. */
export function loadSourceCheck(fill: (ports: BpfMap) => void): BpfProgram {
  const object = readObject();
  using ports = object.createMap('ports');
  fill(ports);
  return object.loadProgram(programName, new Map([['ports', ports]]));
}

export function hasSourceCheck(port: Omit<LinkTarget, 'direction'>): boolean {
  using opened = new DisposableStack();
  const programs = linkPrograms({ ...port, direction: 'ingress' }).map((program) => opened.use(program));
  return programs.some(({ name }) => name === programName);
}

export function detachSourceCheck(port: Omit<LinkTarget, 'direction'>): void {
  detachFromLink({ ...port, direction: 'ingress' }, programName);
}
