/**
 * Watches for marked packets on one host, for a few seconds: at the container's interface, at the underlay's link,
 * in the firewalls of both namespaces, and where the kernel drops them. Everything belongs to descriptors of this process,
 * so the kernel removes it when the daemon is killed.
 */
import {
  NetworkNamespace,
  Nftables,
  NftablesError,
  PacketSocket,
  PacketTrace,
  type PacketTraceStep,
  type ProbeMarks,
} from '@skein/netlink';
import { errorText, ignoring, type Logger } from '../../base/index.ts';
import type { Drop, Sighting } from '../model/trace.ts';
import { DropWatch } from './drops.ts';
import { markedFrame } from './marked-frames.ts';

const snapLength = 192;
/** Before all other rules (enum nf_ip_hook_priorities ends at -450, NF_IP_PRI_RAW_BEFORE_DEFRAG). */
const first = -500;
const mask = 0xffff_fc00;
/** Bits before the inner TCP sequence number, from the outer UDP header on: UDP, VXLAN, Ethernet, IPv4, ports. */
const tunnelledSequence = (8 + 8 + 14 + 20 + 4) * 8;
/** Numbers the tables of this process. Watches for several tasks have the same marks, but no watch may use another's table. */
let tables = 0;

export interface WatchPlan {
  readonly marks: ProbeMarks;
  /** Address of the target. Packets of probes to other targets do not count. */
  readonly target: string;
  readonly host: NetworkNamespace;
  /** The link that carries the tunnels, if the ends are on different hosts. */
  readonly underlay: { readonly networkNamespace: NetworkNamespace; readonly interfaceName: string } | undefined;
  readonly vxlanPort: number;
  /** The container, if it is on this host. */
  readonly container: { readonly networkNamespace: string; readonly interfaceName: string } | undefined;
  readonly logger: Logger;
}

export class Watch implements Disposable {
  readonly #plan: WatchPlan;
  readonly #opened: DisposableStack;
  readonly #container: NetworkNamespace | undefined;
  readonly #links: (readonly [Sighting['link'], PacketSocket])[] = [];
  readonly #firewalls: (readonly [Drop['where'], Nftables, PacketTrace])[] = [];
  readonly #drops: DropWatch | undefined;

  constructor(plan: WatchPlan) {
    this.#plan = plan;
    using opened = new DisposableStack();
    const { container, host, underlay, marks } = plan;
    const options = { marks, snapLength, promiscuous: false };
    this.#container = container && opened.use(NetworkNamespace.open(container.networkNamespace));
    const place = (link: Sighting['link'], namespace: NetworkNamespace, name: string): void => {
      // It fails if the link is missing, which the tables show.
      ignoring(['ENODEV', 'ENETDOWN'], () =>
        this.#links.push([link, opened.use(PacketSocket.open(namespace, name, options))]),
      );
    };
    if (this.#container !== undefined && container !== undefined)
      place('container', this.#container, container.interfaceName);
    if (underlay !== undefined) place('underlay', underlay.networkNamespace, underlay.interfaceName);
    for (const [where, namespace] of [
      ['container', this.#container],
      ['host', host],
    ] as const) {
      if (namespace !== undefined) this.#watchRules(where, namespace, opened);
    }
    this.#drops = this.#optional('the reasons for drops', () => opened.use(new DropWatch(marks)));
    this.#opened = opened.move();
  }

  /** Everything that was seen since the start. */
  read(): { seen: Sighting[]; drops: Drop[]; translations: string[] } {
    const { marks, target: end, vxlanPort } = this.#plan;
    const seen = this.#links.flatMap(([link, socket]) =>
      socket.drain().flatMap((frame): Sighting[] => {
        const marked = markedFrame(frame, marks, { end, vxlanPort });
        if (marked === undefined) return [];
        const { index: _, ...rest } = marked;
        return [{ link, direction: frame.direction, ...rest }];
      }),
    );
    const met = this.#firewalls.map(([where, nft, trace]) => ({ where, nft, steps: trace.drain() }));
    const rules = met.flatMap(({ where, nft, steps }) =>
      rulesIn(
        where,
        nft,
        steps.filter(({ verdict }) => verdict === 'drop'),
      ),
    );
    const reasons = (this.#drops?.read() ?? []).map(({ reason, namespace }): Drop => {
      return { where: this.#placeOf(namespace), way: 'unknown', rule: '', text: reason };
    });
    const translations = met
      .flatMap(({ where, nft, steps }) => rulesIn(where, nft, steps.filter(mayTranslate)))
      .flatMap(({ rule, text }) =>
        /\b(dnat|snat|redirect|tproxy|masquerade)\b/i.test(text) ? `${rule} (${text})` : [],
      );
    return { seen, drops: [...rules, ...reasons], translations };
  }

  #placeOf(inode: number): Drop['where'] {
    if (this.#container?.inode === BigInt(inode)) return 'container';
    return this.#plan.host.inode === BigInt(inode) ? 'host' : 'network';
  }

  #watchRules(where: Drop['where'], namespace: NetworkNamespace, opened: DisposableStack): void {
    this.#optional('firewall rules', () => {
      const trace = opened.use(PacketTrace.open(namespace));
      const nft = opened.use(Nftables.open(namespace));
      nft.runText(markingTable(this.#plan));
      this.#firewalls.push([where, nft, trace]);
    });
  }

  /** A kernel without the feature gives less detail. */
  #optional<T>(what: string, action: () => T): T | undefined {
    try {
      return action();
    } catch (error) {
      this.#plan.logger.debug({ error: errorText(error) }, `a trace cannot watch ${what}`);
      return undefined;
    }
  }

  [Symbol.dispose](): void {
    this.#opened.dispose();
  }
}

/** Lets the kernel report which rules marked packets meet. `flags owner` removes the table with its creator. */
function markingTable({ marks: { base }, vxlanPort }: WatchPlan): string {
  const matches = [
    `tcp sequence & ${mask} == ${base}`,
    `tcp ackseq & ${mask} == ${base}`,
    ...[0, 32].map((more) => `udp dport ${vxlanPort} @th,${tunnelledSequence + more},32 & ${mask} == ${base}`),
  ];
  const chains = ['prerouting', 'output'].map((hook) => {
    const rules = matches.map((match) => `  ${match} meta nftrace set 1`);
    return [` chain ${hook} {`, `  type filter hook ${hook} priority ${first}`, ...rules, ' }'].join('\n');
  });
  return `table inet skein-trace-${base.toString(16)}-${++tables} {\n flags owner\n${chains.join('\n')}\n}\n`;
}

/** A rule that translates an address accepts the packet. */
const mayTranslate = ({ kind, verdict, table }: PacketTraceStep): boolean =>
  kind === 'rule' && verdict === 'accept' && !table.startsWith('skein');

/** @returns the place and the text of each rule, once. */
function rulesIn(where: Drop['where'], nft: Nftables, steps: readonly PacketTraceStep[]): Drop[] {
  const distinct = new Map(steps.map((step) => [`${step.table} ${step.chain} ${step.handle}`, step]));
  return [...distinct.values()].map(({ family, table: name, chain, handle, kind }) => {
    const place = `table ${family} ${name}, chain ${chain}`;
    if (kind === 'policy') return { where, way: 'unknown', rule: place, text: 'policy drop' };
    const listing = listChain(nft, `${family} ${name} ${chain}`).split('\n');
    const line = listing.find((each) => each.endsWith(`# handle ${handle}`)) ?? '';
    const text = line
      .replace(/ # handle \d+$/, '')
      .replace(/ counter packets \d+ bytes \d+/, '')
      .trim();
    return { where, way: 'unknown', rule: `${place}, handle ${handle}`, text };
  });
}

/** The chain may have gone since it met the packet, as that of waiting connections does. The rule then has no text. */
function listChain(nft: Nftables, chain: string): string {
  try {
    return nft.runText(`list chain ${chain}`);
  } catch (error) {
    if (error instanceof NftablesError && error.code === 'ENOENT') return '';
    throw error;
  }
}
