/** Runs entrance.bpf.c on the links of the mesh's entrance. Its nft table has the same tasks, and takes what the programs leave. */
import { fileURLToPath } from 'node:url';
import { type LinkTarget, type NetworkNamespace, RouteSocket, type TcpEnds } from '@skein/netlink';
import { noteBpfRefusal } from '../../../base/index.ts';
import { attachedProgram, MeshLease } from '../../programs/index.ts';
import type { Backends, ReturningTasks } from '../services/service-table.ts';
import type { IngressEntrance } from '../types.ts';
import { LoadedPrograms, type ProgramOptions } from './loaded-programs.ts';
import { PortLists, portsForPrograms } from './port-lists.ts';
import {
  addressBytes,
  decodeEntranceConnection,
  type EntranceLink,
  entranceValue,
  onlyKey,
  timeBytes,
} from './records.ts';

const objectPath = fileURLToPath(new URL('./entrance.bpf.o', import.meta.url));
/** A daemon finds the programs of an earlier one by these names. */
const names = { outside: 'skein_request', inside: 'skein_answer' } as const;

export class EntrancePrograms implements Disposable {
  readonly #namespace: NetworkNamespace;
  readonly #options: ProgramOptions;
  readonly #lease: MeshLease;
  #loaded: { readonly programs: LoadedPrograms; readonly lists: PortLists } | undefined;
  /** Whether they are attached with the present settings. */
  #attachedFor: IngressEntrance | undefined;
  #state: 'unknown' | 'absent' | 'refused' = 'unknown';

  /** @param namespace stays the caller's, and must outlive this object. */
  constructor(namespace: NetworkNamespace, options: ProgramOptions) {
    this.#namespace = namespace;
    this.#options = options;
    this.#lease = new MeshLease(options.logger);
  }

  /** Leads new connections to these tasks. @throws SystemError; then the kernel takes them. */
  apply(spec: IngressEntrance, ports: Backends, returning: ReturningTasks): void {
    const wanted = portsForPrograms(spec, this.#options.mode === 'off' ? new Map() : ports, returning);
    const loaded = this.#loaded ?? this.#load(spec, wanted.size > 0);
    if (loaded === undefined) return;
    try {
      loaded.lists.write(wanted);
      if (this.#attachedFor !== spec) this.#lease.keep((until) => this.#attach(loaded.programs, spec, until));
      this.#attachedFor = spec;
    } catch (error) {
      this.#attachedFor = undefined;
      this.#lease.end();
      throw error;
    }
  }

  /** @returns the connections that the programs lead to these tasks. */
  connectionsTo(addresses: ReadonlySet<string>): TcpEnds[] {
    const entries = this.#loaded?.programs.map('connections').entries() ?? [];
    return entries
      .map(([key, value]) => decodeEntranceConnection(key, value))
      .filter(({ task }) => addresses.has(task));
  }

  /** Ends the connections to these tasks. Their next packets reach another task, which resets them. */
  forgetFlows(addresses: Iterable<string>): void {
    const now = timeBytes(process.hrtime.bigint());
    const ipv4 = [...addresses].filter((address) => !address.includes(':'));
    this.#loaded?.programs.map('gone').setAll(ipv4.map((address) => [addressBytes(address), now]));
  }

  /** The programs keep their connections, and leave new ones to the kernel. */
  [Symbol.dispose](): void {
    this.#lease[Symbol.dispose]();
    this.#loaded?.programs[Symbol.dispose]();
  }

  /** Loads the programs once a port or an earlier daemon's connection needs them. Their table takes megabytes. */
  #load(spec: IngressEntrance, isNeeded: boolean) {
    if (this.#state === 'refused' || (this.#state === 'absent' && !isNeeded)) return undefined;
    using earlier = attachedProgram(this.#target(this.#links(spec).inside), names.inside);
    this.#state = 'absent';
    if (earlier === undefined && !isNeeded) return undefined;
    try {
      const programs = new LoadedPrograms(objectPath, this.#options, earlier, ['gone']);
      this.#loaded = { programs, lists: new PortLists(programs.map('services'), programs.map('lists')) };
    } catch (error) {
      this.#state = 'refused';
      noteBpfRefusal('mesh', error, this.#options.logger);
    }
    return this.#loaded;
  }

  /** Each renewal of the lease calls it, so it also repairs. */
  #attach(programs: LoadedPrograms, spec: IngressEntrance, until: bigint): void {
    const { outside, inside } = this.#links(spec);
    programs.map('entrance').set(onlyKey, entranceValue(until, spec.gatewayAddress, outside, inside));
    programs.attach(this.#target(inside), names.inside);
    programs.attach(this.#target(outside), names.outside);
  }

  #links({ gatewayAddress, loadBalancerAddress }: IngressEntrance): Record<keyof typeof names, EntranceLink> {
    using route = RouteSocket.open(this.#namespace);
    const addresses = route.addresses.list({ family: 'ipv4' });
    const linkWith = (wanted: string): EntranceLink => {
      const index = addresses.find(({ address }) => address === wanted)?.index;
      const mac = index === undefined ? undefined : route.links.get(index)?.mac;
      if (index === undefined || mac === undefined) throw new Error(`the entrance has no link with ${wanted}`);
      return { index, mac };
    };
    return { outside: linkWith(gatewayAddress), inside: linkWith(loadBalancerAddress) };
  }

  #target({ index }: EntranceLink): LinkTarget {
    return { namespace: this.#namespace, index, direction: 'ingress' };
  }
}
