/** The part of a host that outlives its daemon: containers, namespaces, and the tables that lead packets. */
import type { TunnelEnd } from '../../../packages/skein/src/net/overlay/types.ts';
import { FakeNode } from '../../../packages/skein/src/swarm/manager/testing/volume-nodes.ts';
import { type Machine, Place } from '../platform/machine.ts';
import { currentProcess } from '../platform/process.ts';

export interface Container {
  readonly id: string;
  /** Its task's name. */
  readonly name: string;
  readonly taskId: string;
  readonly service: string;
  readonly image: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly volumes: readonly string[];
  readonly kernel: Kernel;
  readonly namespacePath: string;
  /** From its start on. */
  namespace: Namespace | undefined;
  state: 'created' | 'running' | 'exited';
  health: 'starting' | 'healthy' | undefined;
  exitCode: number;
  /** By its host's clock. */
  startedAt: string;
  hasListened: boolean;
  readonly onExit: Set<() => void>;
}

export interface Link {
  readonly overlay: Namespace;
  /** Without the prefix length. */
  readonly address: string;
  readonly mac: string;
  readonly portName: string;
}

/** Of a container, an overlay network, a tunnel or the host. */
export class Namespace implements Disposable {
  readonly kernel: Kernel;
  readonly place: Place;
  /** In a container: its links, where its virtual IPs lead, and its DNS server while a daemon runs. */
  links: Link[] = [];
  virtualIps: ReadonlyMap<string, readonly string[]> = new Map();
  /** The virtual IPs whose new connections wait. */
  waiting: ReadonlySet<string> = new Set();
  resolve: ((name: string) => string[]) | undefined;
  /** In an overlay network: the end that sends comes first. */
  networkId = '';
  ends: TunnelEnd[] = [];
  readonly neighbours = new Map<string, string>();
  readonly forwarding = new Map<string, string>();

  constructor(kernel: Kernel, tunnelPort?: number) {
    this.kernel = kernel;
    this.place = new Place(kernel.machine, tunnelPort);
  }

  equals(other: Namespace): boolean {
    return other === this;
  }

  [Symbol.dispose](): void {}
}

/** Hears of what rules may care about. */
export interface Observer {
  started?(container: Container): void;
  /** The daemon has sent the signal, and the container still runs. */
  stopping?(container: Container): void;
  mountsPluginVolume?(kernel: Kernel): void;
  virtualIpsChanged?(kernel: Kernel): void;
  /** The host has reset the connections to this address. */
  tookForDead?(kernel: Kernel, address: string): void;
  gotKeys?(kernel: Kernel, newestLamportTime: bigint): void;
}

const kernels = new WeakMap<Machine, Kernel>();

export class Kernel {
  readonly machine: Machine;
  readonly own: Namespace;
  /** By path. */
  readonly namespaces = new Map<string, Namespace>();
  readonly containers = new Map<string, Container>();
  /** Names without the tag `latest`. */
  readonly images = new Set<string>();
  /** The images that the registry does not give this host, and how many pulls of each have failed. */
  readonly withheld = new Map<string, { pulls: number }>();
  readonly volumes = new FakeNode();
  /** The containers for which the plugin's volume is mounted. They need not exist yet, or run any more. */
  readonly pluginHolders = new Set<string>();
  /** The tasks that a power cut has ended. */
  readonly cutShort = new Set<string>();
  /** When a manager has last sent the service list, or a change of it. */
  listedAt = -Infinity;
  /** The ends at which probes of a new data path get answers. */
  readonly probed = new Set<TunnelEnd>();
  /** The addresses from which it accepts VXLAN outside of WireGuard. Undefined while it has no such table. */
  members: readonly string[] | undefined;
  readonly observers: readonly Observer[];

  constructor(machine: Machine, observers: readonly Observer[]) {
    this.machine = machine;
    this.observers = observers;
    this.own = new Namespace(this);
    kernels.set(machine, this);
  }

  running(): Container[] {
    return [...this.containers.values()].filter(({ state }) => state === 'running');
  }

  exit(container: Container, exitCode: number): void {
    if (container.state !== 'running') return;
    Object.assign(container, { state: 'exited', exitCode });
    this.volumes.containers.delete(container.taskId);
    for (const listener of container.onExit) listener();
    container.onExit.clear();
  }

  losePower(): void {
    for (const container of this.running()) {
      this.cutShort.add(container.taskId);
      this.exit(container, 255);
    }
    this.namespaces.clear();
    this.probed.clear();
    this.members = undefined;
    this.pluginHolders.clear();
  }
}

/** @throws Error for the rest of the code of a killed process, which must change nothing. */
export function ownKernel(): Kernel {
  const process = currentProcess();
  const kernel = kernels.get(process.machine);
  if (process.isDead || kernel === undefined) throw new Error('this process is dead');
  return kernel;
}

/** @returns the kernel that a packet from one end of the data path reaches, if the wires are whole. */
export function kernelAt(from: Kernel, { vtep, dataPathPort }: TunnelEnd, destination: string): Kernel | undefined {
  const place = new Place(from.machine, vtep.includes(':') ? dataPathPort : undefined);
  const machine = place.find(destination)?.machine;
  return machine && kernels.get(machine);
}

/** Follows a packet from a container through the tables. @returns the running container that gets it. */
export function deliver({ overlay }: Link, address: string): Container | undefined {
  const holder = (there: Namespace | undefined, mac?: string): Container | undefined =>
    there?.kernel
      .running()
      .find(({ namespace }) =>
        namespace?.links.some(
          (link) => link.overlay === there && link.address === address && (mac ?? link.mac) === link.mac,
        ),
      );
  const [end, mac] = [overlay.ends[0], overlay.neighbours.get(address)];
  const vtep = mac && overlay.forwarding.get(mac);
  if (!end || !vtep) return holder(overlay);
  const isReceiver = ({ networkId, ends }: Namespace): boolean =>
    networkId === overlay.networkId &&
    ends.some((each) => each.vtep === vtep && each.dataPathPort === end.dataPathPort);
  const far = kernelAt(overlay.kernel, end, vtep);
  const isAccepted = vtep.includes(':') || far?.members?.includes(end.vtep);
  return holder(overlay) ?? (isAccepted ? holder(far?.namespaces.values().find(isReceiver), mac) : undefined);
}

/** A part that has only some members. Its other methods do nothing. */
export function inert<T extends object>(members: Partial<T> = {}): T {
  const nothing = (): undefined => undefined;
  return new Proxy(members, {
    get: (target, name) => (name in target || name === 'then' ? Reflect.get(target, name) : nothing),
  }) as T;
}
