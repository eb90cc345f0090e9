/** Takes the place of the functions with which the overlay driver changes the kernel. */
import { join } from 'node:path';
import { MemberFilter } from '../../../packages/skein/src/net/overlay/members/member-filter.ts';
import type { OverlayHost } from '../../../packages/skein/src/net/overlay/overlay-host.ts';
import type { StoredEndpoint } from '../../../packages/skein/src/net/overlay/state.ts';
import type { PathProbe, ProbeSpec, TunnelEnd, WireguardSpec } from '../../../packages/skein/src/net/overlay/types.ts';
import type { NamespacePlan } from '../../../packages/skein/src/net/overlay/vxlan/overlay-namespace.ts';
import { currentProcess } from '../platform/process.ts';
import { inert, kernelAt, Namespace, ownKernel } from './kernel.ts';
import { NetworkNamespace } from './netlink.ts';

export class NamespaceDirectory {
  readonly #directory: string;
  readonly #isOurs: (name: string) => boolean;

  constructor(directory: string, isOurs: (name: string) => boolean) {
    this.#directory = directory;
    this.#isOurs = isOurs;
  }

  path(name: string): string {
    return join(this.#directory, name);
  }

  has(name: string): boolean {
    return NetworkNamespace.exists(this.path(name));
  }

  open(name: string): Namespace {
    return NetworkNamespace.open(this.path(name));
  }

  ensure(name: string): Namespace {
    if (!this.has(name)) ownKernel().namespaces.set(this.path(name), new Namespace(ownKernel()));
    return this.open(name);
  }

  delete(name: string): void {
    ownKernel().namespaces.delete(this.path(name));
  }

  list(): string[] {
    return [...ownKernel().namespaces.keys()]
      .map((path) => path.slice(this.#directory.length + 1))
      .filter(this.#isOurs);
  }
}

export function ensureEndpoint(
  container: Namespace,
  overlay: Namespace,
  { address, mac, portName }: { address: string; mac: string; portName: string },
): void {
  removeEndpoint(overlay, portName);
  container.links.push({ overlay, address: address.replace(/\/.*/, ''), mac, portName });
}

export function removeEndpoint(_overlay: Namespace, portName: string): void {
  for (const namespace of ownKernel().namespaces.values())
    namespace.links = namespace.links.filter((link) => link.portName !== portName);
}

/** @returns whether the tunnel that sends is new. It has no rows then. */
export async function ensureOverlayNamespace(
  _host: Namespace,
  overlay: Namespace,
  plan: NamespacePlan,
): Promise<boolean> {
  const process = currentProcess();
  const [before] = overlay.ends;
  if (before === undefined) await process.later(process.scheduler.dice.span(1, 50), () => {});
  ownKernel();
  overlay.networkId = plan.network.id;
  overlay.ends = [plan, plan.spare ?? []].flat().map(({ vtep, dataPathPort }) => ({ vtep, dataPathPort }));
  if (before?.vtep === plan.vtep && before.dataPathPort === plan.dataPathPort) return false;
  overlay.neighbours.clear();
  overlay.forwarding.clear();
  return true;
}

export function removeTunnels(overlay: Namespace): void {
  ownKernel();
  overlay.ends = [];
}

export async function openProbe(_host: OverlayHost, { end, vteps }: ProbeSpec): Promise<PathProbe> {
  const [process, kernel, own] = [currentProcess(), ownKernel(), { ...end }];
  const answered = new Set<number>();
  const close = (): void => void kernel.probed.delete(own);
  kernel.probed.add(own);
  process.resources.add(close);
  const answers = (vtep: string): boolean => {
    const [other, { machine }] = [kernelAt(kernel, end, vtep), kernel];
    const isOpen = other?.probed.values().some((each) => each.vtep === vtep && each.dataPathPort === end.dataPathPort);
    if (!other || !isOpen) return false;
    return ![machine.network.transit(machine, other.machine), machine.network.transit(other.machine, machine)].includes(
      undefined,
    );
  };
  return {
    send: () => {
      for (const [index, vtep] of vteps.entries()) if (answers(vtep)) answered.add(index);
    },
    answered: (index) => (answered.has(index) ? 'all' : 'none'),
    [Symbol.dispose]: close,
  };
}

/** The fast path, encryption and policy are not simulated. */
export function openOverlayHost(
  parts: Pick<OverlayHost, 'namespace' | 'state' | 'logger' | 'tables'> & {
    namespaceDirectory: string;
    graceMs: number;
  },
): OverlayHost {
  const kernel = ownKernel();
  const underlay = {
    namespaceOf: (end?: TunnelEnd) => (end?.vtep.includes(':') ? new Namespace(kernel, end.dataPathPort) : kernel.own),
    apply(specs: readonly WireguardSpec[], { keepsOthers = false } = {}): void {
      const { tunnels } = ownKernel().machine;
      if (!keepsOthers) tunnels.clear();
      for (const spec of specs) tunnels.set(spec.port, spec);
    },
  };
  return {
    ...parts,
    namespaces: new NamespaceDirectory(parts.namespaceDirectory, (name) => /^(1-|lb_)/.test(name)) as never,
    underlay: inert(underlay) as never,
    fastPath: inert<OverlayHost['fastPath']>({ takesLargeSegments: false, change: () => true }),
    enforcement: inert<OverlayHost['enforcement']>({ whileAdopting: (adopt) => adopt() }),
    encryption: inert<OverlayHost['encryption']>({
      setKeys: (keys) => {
        for (const observer of ownKernel().observers) observer.gotKeys?.(kernel, keys.at(-1)?.lamportTime ?? 0n);
      },
    }),
    members: new MemberFilter(parts),
    repairs: { isPaused: false },
  };
}

const gatewayEndpoint: StoredEndpoint = { id: 'gateway', address: '172.18.0.2/16', mac: '', portName: '' };

export function Gateway(): object {
  return inert({ stored: undefined, allocate: () => gatewayEndpoint, complete: () => gatewayEndpoint });
}

export function PublishedPorts(): object {
  return inert({ open: async () => [] });
}

export const overlayMtu = () => ({ link: 1450, route: undefined });
export const linkMtu = (): number => 1500;
export const wireguardMtu = (): number => 1420;
export const hasAddress = (): boolean => true;
export const hasIpv6 = (): boolean => false;
export const foreignSubnets = (): string[] => [];
