/** The links on which frames enter a network's namespace, and the programs on them. */
import {
  attachToLink,
  type BpfProgram,
  detachFromLink,
  hasCode,
  type Link,
  type LinkAttachment,
  type LinkTarget,
  linkPrograms,
  type NetworkNamespace,
  RouteSocket,
} from '@skein/netlink';
import { gateName } from '../../links/index.ts';
import { redirectingPrograms } from '../fast-path/index.ts';
import { type Entrance, programNames } from './programs.ts';

export interface GuardedLink {
  readonly name: string;
  readonly target: LinkTarget;
  readonly entrance: Entrance;
}

export function listLinks(overlay: NetworkNamespace): Link[] {
  using route = RouteSocket.open(overlay);
  return route.links.list();
}

/** Includes ports without a known endpoint, where the program drops everything. */
export function guardedLinks(namespace: NetworkNamespace, links: readonly Link[]): GuardedLink[] {
  return links
    .filter(({ kind }) => kind === 'veth' || kind === 'vxlan')
    .map(({ name, kind, index }) => ({
      name,
      target: { namespace, index, direction: 'ingress' },
      entrance: kind === 'vxlan' || name === gateName ? 'tunnel' : 'port',
    }));
}

/** @returns how the link's programs differ from what they should be, or undefined. */
export function flawOf({ target }: GuardedLink, program: BpfProgram): 'missing' | 'late' | undefined {
  using opened = new DisposableStack();
  const present = linkPrograms(target).map((each) => opened.use(each));
  const position = present.findIndex(({ name }) => name === program.name);
  if (present.slice(0, Math.max(0, position)).some(({ name }) => redirectingPrograms.includes(name))) return 'late';
  return present[position]?.id === program.id ? undefined : 'missing';
}

/** Puts the program before those of the fast path. That of an earlier daemon is replaced without a gap. */
export function ensureProgram(link: GuardedLink, program: BpfProgram, attachment: LinkAttachment): void {
  const flaw = flawOf(link, program);
  if (flaw === undefined) return;
  if (flaw === 'late') detachFromLink(link.target, program.name);
  attachToLink(link.target, program, attachment, 'first');
}

export function hasProgram({ target, entrance }: GuardedLink): boolean {
  using opened = new DisposableStack();
  try {
    const present = linkPrograms(target).map((each) => opened.use(each));
    return present.some(({ name }) => name === programNames[entrance]);
  } catch (error) {
    // A daemon that may not query programs has not attached any, and must still serve networks without rules.
    if (hasCode(error, 'EPERM', 'EACCES')) return false;
    throw error;
  }
}

export function removeProgram({ target, entrance }: GuardedLink): void {
  detachFromLink(target, programNames[entrance]);
}

/** @returns the program that an earlier daemon attached to a port, if there is one. The caller disposes of it. */
export function earlierProgram(links: readonly GuardedLink[]): BpfProgram | undefined {
  for (const { target } of links.filter(({ entrance }) => entrance === 'port')) {
    const present = linkPrograms(target);
    const found = present.find(({ name }) => name === programNames.port);
    for (const other of present) if (other !== found) other[Symbol.dispose]();
    if (found !== undefined) return found;
  }
  return undefined;
}
