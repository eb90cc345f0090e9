/** The counting programs on the ports of this host's endpoints. */
import { readFileSync } from 'node:fs';
import {
  attachToLink,
  type BpfMap,
  BpfObject,
  type BpfProgram,
  detachFromLink,
  type LinkAttachment,
  type LinkDirection,
  type NetworkNamespace,
  supportedAttachment,
} from '@skein/netlink';
import type { CountedNetwork, PairCount, PortCounters, Reading } from './ports.ts';
import { onPorts } from './ports.ts';
import { type Counts, counts, decodeCount, decodePair, networkValue, noCounts, trafficObject } from './records.ts';

/** Names in traffic.bpf.c. Packets from an endpoint enter the host at its port. */
const programNames: Readonly<Record<LinkDirection, string>> = { ingress: 'skein_sent', egress: 'skein_received' };
/** After this time without a packet, a pair loses its place in the map. */
const idleMs = 300_000;

interface Network {
  readonly number: number;
  readonly settings: BpfMap;
  readonly programs: ReadonlyMap<LinkDirection, BpfProgram>;
  /** Alias → link index. BOUNDED by the network's endpoints on this host. */
  ports: Map<string, number>;
  subnets: string;
}

interface Seen {
  readonly value: Counts;
  /** When its numbers last changed; by `performance.now`. */
  changed: number;
}

export class Counters implements PortCounters {
  readonly knowsPeers = true;
  readonly #host: NetworkNamespace;
  readonly #attachment: LinkAttachment;
  readonly #opened: DisposableStack;
  readonly #object: BpfObject;
  readonly #pairs: BpfMap;
  readonly #rest: BpfMap;
  /** By ID. BOUNDED by this host's networks. */
  readonly #networks = new Map<string, Network>();
  /** `<number of network> <index>` → place. BOUNDED by this host's endpoints, and those whose pairs are still in the map. */
  readonly #ports = new Map<string, { readonly networkId: string; readonly alias: string }>();
  /** Key in the map → its last value. BOUNDED by the size of the map. */
  #seen = new Map<string, Seen>();
  #restSeen: Counts = noCounts;
  #lastNumber = 0;

  /** @throws Error if the programs are not built, or the kernel cannot run them. */
  constructor(host: NetworkNamespace, attachment = supportedAttachment()) {
    this.#host = host;
    this.#attachment = attachment;
    using opened = new DisposableStack();
    this.#object = new BpfObject(readFileSync(trafficObject));
    this.#pairs = opened.use(this.#object.createMap('pairs'));
    this.#rest = opened.use(this.#object.createMap('rest'));
    this.#opened = opened.move();
  }

  follow(wanted: CountedNetwork): void {
    const network = this.#networks.get(wanted.id) ?? this.#open(wanted);
    const subnets = wanted.subnets.join();
    if (subnets !== network.subnets) {
      network.settings.set(new Uint8Array(4), networkValue(network.number, wanted.subnets));
      network.subnets = subnets;
    }
    const missing = new Set(wanted.ports.filter((alias) => !network.ports.has(alias)));
    for (const alias of network.ports.keys()) if (!wanted.ports.includes(alias)) network.ports.delete(alias);
    if (missing.size === 0) return;
    onPorts(this.#host, wanted.namespace, (namespace, { index }, alias) => {
      if (!missing.has(alias)) return;
      for (const [direction, program] of network.programs)
        attachToLink({ namespace, index, direction }, program, this.#attachment, 'first');
      this.#ports.set(`${network.number} ${index}`, { networkId: wanted.id, alias });
      network.ports.set(alias, index);
    });
  }

  renew(alias: string): void {
    for (const { ports } of this.#networks.values()) ports.delete(alias);
  }

  retain(ids: ReadonlySet<string>): void {
    for (const [id, network] of this.#networks) {
      if (ids.has(id)) continue;
      this.#networks.delete(id);
      close(network);
    }
  }

  read(): Reading {
    const now = performance.now();
    const seen = new Map<string, Seen>();
    const used = new Set<string>();
    const pairs = this.#pairs.entries().flatMap(([keyBytes, valueBytes]): PairCount[] => {
      const text = Buffer.from(keyBytes).toString('latin1');
      const key = decodePair(keyBytes);
      const value = decodeCount(valueBytes);
      const before = this.#seen.get(text);
      const isChanged = before === undefined || before.value.packets !== value.counts.packets;
      const changed = isChanged ? now : before.changed;
      if (now - changed > idleMs) {
        this.#pairs.delete(keyBytes);
        return [];
      }
      seen.set(text, { value: value.counts, changed });
      const portKey = `${key.network} ${key.port}`;
      used.add(portKey);
      const port = this.#ports.get(portKey);
      if (!isChanged || port === undefined) return [];
      const { counts: total, ports } = value;
      const since = before === undefined ? total : subtract(total, before.value);
      return [{ key, ports, total, counts: since, networkId: port.networkId, port: port.alias }];
    });
    this.#seen = seen;
    this.#forgetPorts(used);
    const rest = decodeCount(this.#rest.get(new Uint8Array(4)) ?? new Uint8Array(40)).counts;
    const restSince = subtract(rest, this.#restSeen);
    this.#restSeen = rest;
    return { pairs, rest: restSince };
  }

  /** Closes maps and programs. Attached programs keep running until the next daemon replaces them. */
  [Symbol.dispose](): void {
    for (const network of this.#networks.values()) close(network);
    this.#networks.clear();
    this.#opened.dispose();
  }

  #open({ id, bothWays }: CountedNetwork): Network {
    using opened = new DisposableStack();
    const settings = opened.use(this.#object.createMap('network'));
    const maps = new Map(Object.entries({ pairs: this.#pairs, rest: this.#rest, network: settings }));
    const directions: LinkDirection[] = bothWays ? ['ingress', 'egress'] : ['ingress'];
    const programs = new Map(
      directions.map((direction) => [direction, opened.use(this.#object.loadProgram(programNames[direction], maps))]),
    );
    const network = {
      number: ++this.#lastNumber,
      settings,
      programs,
      ports: new Map<string, number>(),
      subnets: 'none yet',
    };
    this.#networks.set(id, network);
    opened.move();
    return network;
  }

  /** Forgets ports that are gone and have no pairs. */
  #forgetPorts(used: ReadonlySet<string>): void {
    const present = new Set<string>();
    for (const { number, ports } of this.#networks.values())
      for (const index of ports.values()) present.add(`${number} ${index}`);
    for (const key of this.#ports.keys()) if (!used.has(key) && !present.has(key)) this.#ports.delete(key);
  }
}

function close({ settings, programs }: Network): void {
  settings[Symbol.dispose]();
  for (const program of programs.values()) program[Symbol.dispose]();
}

function subtract(after: Counts, before: Counts): Counts {
  return Object.fromEntries(counts.map((name) => [name, after[name] - before[name]])) as Counts;
}

/** Removes the counting programs of an earlier daemon. */
export function stopCounting(host: NetworkNamespace, { namespace: path, ports }: CountedNetwork): void {
  const aliases = new Set(ports);
  onPorts(host, path, (namespace, { index }, alias) => {
    if (!aliases.has(alias)) return;
    for (const direction of ['ingress', 'egress'] as const)
      detachFromLink({ namespace, index, direction }, programNames[direction]);
  });
}
