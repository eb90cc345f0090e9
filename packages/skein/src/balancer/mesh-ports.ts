/** The ports of the routing mesh on this host. They lead to this node's entrance. */
import type { NetworkNamespace } from '@skein/netlink';
import { errorText, type Logger } from '../common/index.ts';
import { anyAddress } from './port-place.ts';
import { PortTable } from './port-table.ts';
import type { Reservations } from './reservations.ts';
import { portKey, type ServiceKey } from './service-table.ts';
import { type Publication, parsePortKey } from './tables.ts';
import type { BalancerReport } from './types.ts';

const owner = 'mesh';
const tableName = 'skein-ports';
/** The bridge to the entrance. `network/` creates it. */
const bridge = 'docker_gwbridge';

/** Where ports lead over IPv6, and which ones. A relay serves the others (ADR 0010). */
export interface Ipv6Mesh {
  /** Plain address of the entrance. */
  readonly address: string;
  readonly ports: ReadonlySet<ServiceKey>;
}

interface Mesh {
  /** Plain address of the entrance. */
  readonly address: string;
  /** CIDR. The entrance would send its answers to clients in this subnet into the ingress network. */
  readonly ingressSubnet?: string | undefined;
  /** Published port → name of its service. */
  readonly ports: ReadonlyMap<ServiceKey, string>;
  readonly ipv6: Ipv6Mesh | undefined;
}

export class MeshPorts implements Disposable {
  readonly #logger: Logger;
  readonly #table: PortTable;
  readonly #ipv6Table: PortTable;
  readonly #reservations: Reservations;
  /** Reserved ports. BOUNDED by the cluster's published ports. */
  readonly #held = new Set<ServiceKey>();
  /** Ports that another program or container has, and why. BOUNDED by the cluster's published ports. */
  readonly #blocked = new Map<ServiceKey, string>();
  readonly #unwatch: () => void;
  /** Ports of an earlier daemon that no record has mentioned yet. */
  readonly #adopted: Map<ServiceKey, Publication>;
  #mesh: Mesh | undefined;
  #queue: Promise<unknown> = Promise.resolve();

  constructor(host: NetworkNamespace, reservations: Reservations, logger: Logger) {
    this.#logger = logger;
    this.#table = new PortTable(host, { family: 'ip', name: tableName }, logger);
    this.#ipv6Table = new PortTable(host, { family: 'ip6', name: tableName }, logger);
    this.#reservations = reservations;
    this.#adopted = new Map(inheritedPorts(this.#table).map((port) => [keyOf(port), port]));
    this.#unwatch = reservations.onIpv6(() => this.#synchronizeSoon());
    // The relays for IPv6 clients ended with the earlier daemon.
    if (this.#adopted.size > 0) this.#synchronizeSoon();
  }

  /** Publishes the mesh's ports; undefined closes them. Resolves when that is done. */
  set(mesh: Mesh | undefined): Promise<void> {
    this.#mesh = mesh;
    return this.#inOrder(() => this.#synchronize());
  }

  /** Closes the ports of an earlier daemon that no record has mentioned. @param entrance the mesh's ports to it stay. */
  forgetAdopted(entrance?: string): Promise<void> {
    const ports = [...this.#adopted].filter(
      ([, port]) => port.address !== entrance || port.targetPort !== port.publishedPort,
    );
    if (ports.length === 0) return Promise.resolve();
    for (const [key] of ports) this.#adopted.delete(key);
    return this.#inOrder(() => this.#synchronize());
  }

  /** Restores what other programs changed, and tries blocked ports again. */
  repair(): boolean {
    if (this.#blocked.size > 0) this.#synchronizeSoon();
    const isRepaired = this.#table.repair();
    return this.#ipv6Table.repair() || isRepaired;
  }

  /** @returns all ports of the mesh with their services, and those that another program or container has. */
  inspect(): Pick<BalancerReport, 'published' | 'blocked'> {
    const published = this.#mesh?.ports ?? new Map<ServiceKey, string>();
    const blocked = [...this.#blocked].map(([key, reason]) => {
      return { ...parsePortKey(key), service: published.get(key) ?? '', reason };
    });
    return { published, blocked };
  }

  /** Resolves when the current work has ended. */
  async settled(): Promise<void> {
    await this.#queue;
  }

  /** The rules stay. */
  [Symbol.dispose](): void {
    this.#unwatch();
    this.#table[Symbol.dispose]();
    this.#ipv6Table[Symbol.dispose]();
  }

  #synchronizeSoon(): void {
    this.#inOrder(() => this.#synchronize()).catch((error: unknown) => {
      this.#logger.error({ error: errorText(error) }, 'cannot publish ports of the routing mesh');
    });
  }

  async #synchronize(): Promise<void> {
    const { address = '', ingressSubnet: masqueradedSubnet, ports = new Map<ServiceKey, string>() } = this.#mesh ?? {};
    const wanted = new Map<ServiceKey, Publication>(
      [...ports.keys()].map((key) => [key, { ...toEntrance(key, address), masqueradedSubnet }]),
    );
    for (const [key, publication] of this.#adopted) {
      if (wanted.has(key)) this.#adopted.delete(key);
      else wanted.set(key, publication);
    }
    for (const key of [...this.#blocked.keys()]) if (!wanted.has(key)) this.#blocked.delete(key);
    for (const key of wanted.keys()) if (!(await this.#hold(key))) wanted.delete(key);
    for (const key of this.#held) if (!wanted.has(key)) this.#release(key);
    this.#table.apply([...wanted.values()]);
    this.#ipv6Table.apply(this.#ipv6Publications());
  }

  #ipv6Publications(): Publication[] {
    const isHeld = (key: ServiceKey): boolean =>
      this.#held.has(key) && this.#reservations.holdsIpv6({ ...parsePortKey(key), address: anyAddress });
    if (this.#mesh === undefined) return inheritedPorts(this.#ipv6Table).filter((port) => isHeld(keyOf(port)));
    const { ipv6, ports } = this.#mesh;
    const led = [...(ipv6?.ports ?? [])].filter((key) => ports.has(key) && isHeld(key));
    return led.map((key) => toEntrance(key, ipv6?.address ?? ''));
  }

  /** @returns whether the port is ours. If not, its holder is logged once. */
  async #hold(key: ServiceKey): Promise<boolean> {
    const { protocol, port } = parsePortKey(key);
    const service = this.#mesh?.ports.get(key);
    const holder = service ? `service ${service} in the routing mesh` : 'a service in the routing mesh';
    try {
      await this.#reservations.hold({ protocol, address: anyAddress, port, owner, holder });
      this.#held.add(key);
      if (this.#blocked.delete(key)) this.#logger.info({ port, protocol }, 'a published port is available again');
      return true;
    } catch (error) {
      const text = errorText(error);
      if (this.#blocked.get(key) !== text) this.#logger.error({ port, protocol, error: text }, 'cannot publish port');
      this.#blocked.set(key, text);
      return false;
    }
  }

  #release(key: ServiceKey): void {
    this.#reservations.release({ ...parsePortKey(key), address: anyAddress });
    this.#held.delete(key);
  }

  #inOrder<T>(action: () => Promise<T>): Promise<T> {
    const result = this.#queue.then(action, action);
    this.#queue = result.catch(() => undefined);
    return result;
  }
}

const keyOf = ({ protocol, publishedPort }: Pick<Publication, 'protocol' | 'publishedPort'>): ServiceKey =>
  portKey(protocol, publishedPort);

const inheritedPorts = ({ inherited }: PortTable): Publication[] => inherited.map((port) => ({ ...port, bridge }));

function toEntrance(key: ServiceKey, address: string): Publication {
  const { protocol, port } = parsePortKey(key);
  return { protocol, publishedPort: port, address, targetPort: port, bridge };
}
