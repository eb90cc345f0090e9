/** The loaded programs of the flow cache, and the work that they ask of the daemon. */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import {
  attachToLink,
  type BpfMap,
  BpfObject,
  type BpfProgram,
  BpfRingBuffer,
  Conntrack,
  KernelFunctions,
  type LinkAttachment,
  type NetworkNamespace,
  readSysctl,
} from '@skein/netlink';
import { errorText, type Logger } from '../../base/index.ts';
import { Bytes } from '../programs/index.ts';
import { admit, forgetUntracked } from './admission.ts';
import { settingsValue } from './records.ts';

/** A daemon finds the programs of an earlier one by these names. */
export const programNames = { egress: 'skein_depart', ingress: 'skein_arrive' } as const;
const objectPath = fileURLToPath(new URL('./flow-cache.bpf.o', import.meta.url));
const sweepMs = 600_000;
/** The kernel takes a timeout as 32 bits, and counts up to 24 days. */
const longestTimeoutMs = 2 ** 31 - 1;

export interface CacheSettings {
  readonly host: NetworkNamespace;
  readonly attachment: LinkAttachment;
  /** If not, the programs only look after the connections that they have. */
  readonly isOn: boolean;
  readonly logger: Logger;
}

export class CachePrograms implements Disposable {
  #settings: CacheSettings;
  readonly #otherSettings: BpfMap[] = [];
  readonly #opened: DisposableStack;
  readonly #programs: Readonly<Record<'arrive' | 'toUplink' | 'toPort', BpfProgram>>;
  readonly #portSettings: BpfMap;

  /**
   * @param inherited the map `flows` of an earlier daemon, so its layout must never change. It stays the caller's.
   * @throws Error if the programs are not built, or the kernel cannot run them.
   */
  constructor(settings: CacheSettings, inherited: BpfMap | undefined) {
    this.#settings = settings;
    const { host, logger } = settings;
    using opened = new DisposableStack();
    const failed = (error: unknown): void => logger.error({ error: errorText(error) }, 'the flow cache has failed');
    const object = new BpfObject(readFileSync(objectPath));
    const create = (name: string): BpfMap => opened.use(object.createMap(name));
    const flows = inherited ?? create('flows');
    const conntrack = opened.use(Conntrack.open(host));
    const record = (key: Uint8Array): void => {
      try {
        admit(flows, conntrack, key);
      } catch (error) {
        failed(error);
      }
    };
    const requests = opened.use(new BpfRingBuffer('requests', { record, failed }));
    const others = ['candidates', 'arrivals', 'last_request'].map((name) => [name, create(name)] as const);
    using functions = KernelFunctions.of('nf_conntrack');
    this.#portSettings = create('settings');
    const load = (name: string, own = create('settings')): BpfProgram => {
      this.#writeSettings(own, 0);
      if (own !== this.#portSettings) this.#otherSettings.push(own);
      const maps = new Map<string, BpfMap | BpfRingBuffer>([
        ...others,
        ...Object.entries({ flows, settings: own, requests }),
      ]);
      return opened.use(object.loadProgram(name, maps, 'traffic-control', functions));
    };
    const { ingress, egress } = programNames;
    this.#programs = { arrive: load(ingress), toUplink: load(egress), toPort: load(egress, this.#portSettings) };
    const sweep = setInterval(
      () => forgetUntracked(flows, conntrack, () => this.#opened.disposed).catch(failed),
      sweepMs,
    );
    opened.adopt(sweep.unref(), clearInterval);
    this.#opened = opened.move();
  }

  /** After all other programs, which count and check the packets. */
  attach(index: number, isPort: boolean): void {
    const { host: namespace, attachment } = this.#settings;
    const { arrive, toUplink, toPort } = this.#programs;
    attachToLink({ namespace, index, direction: 'egress' }, isPort ? toPort : toUplink, attachment);
    attachToLink({ namespace, index, direction: 'ingress' }, arrive, attachment);
  }

  /** @param index of the port of the mesh's entrance, or 0. */
  setEntrance(index: number): void {
    this.#writeSettings(this.#portSettings, index);
  }

  /** A change forgets the entrance. */
  setOn(isOn: boolean): void {
    if (isOn === this.#settings.isOn) return;
    this.#settings = { ...this.#settings, isOn };
    for (const map of [this.#portSettings, ...this.#otherSettings]) this.#writeSettings(map, 0);
  }

  #writeSettings(map: BpfMap, entrance: number): void {
    const { host, isOn } = this.#settings;
    const [idleMs, repeatingMs] = [timeoutMs(host, 'established'), timeoutMs(host, 'max_retrans')];
    const value = settingsValue({ isOn, isAtPort: map === this.#portSettings, idleMs, repeatingMs, entrance });
    map.set(new Bytes().u32(0).done(), value);
  }

  /** Attached programs keep their connections, and get no new ones. */
  [Symbol.dispose](): void {
    this.#opened.dispose();
  }
}

function timeoutMs(host: NetworkNamespace, name: string): number {
  const seconds = Number(readSysctl(host, `net.netfilter.nf_conntrack_tcp_timeout_${name}`));
  return Math.min(1000 * seconds, longestTimeoutMs);
}
