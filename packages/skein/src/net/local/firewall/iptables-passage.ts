/**
 * Leads containers' packets through the chain FORWARD of iptables: first to the user's rules, then past all others. dockerd and
 * ufw make it drop what it does not accept, and no other table can accept a packet again. Skein's own tables still filter.
 *
 * Rules there come from the commands of iptables, which refuse chains with native nft rules.
 */
import { spawnSync } from 'node:child_process';
import { isDeepStrictEqual } from 'node:util';
import { type NetworkNamespace, Nftables, type NftObject, type NftRule, RouteSocket } from '@skein/netlink';
import { errorText, type Logger } from '../../../base/index.ts';
import { Ruleset } from '../../nftables/index.ts';
import type { TableFamily } from '../../nftables/statements.ts';
import { bridgeGroup } from './rules.ts';

const chain = 'SKEIN-FORWARD';
/** dockerd jumps to it first. Users filter containers there. */
const userChain = 'DOCKER-USER';
/** The plain names may stand for iptables-legacy, whose rules this file cannot read. */
const commands = { ip: 'iptables-nft-restore', ip6: 'ip6tables-nft-restore' } as const;
const timeoutMs = 5_000;
const dockerdBridge = /^(docker0|docker_gwbridge|br-[0-9a-f]{12})$/;

export class IptablesPassage implements Disposable {
  readonly #host: NetworkNamespace;
  readonly #family: TableFamily;
  readonly #logger: Logger;
  readonly #ruleset: Ruleset;
  #isOpen = false;
  #keepsUserChain = false;
  /** Generation of the ruleset that was checked last. */
  #checked: number | undefined;
  /** The last error by its consequence, so that it is logged once. */
  readonly #failures = new Map<string, string>();

  constructor(host: NetworkNamespace, family: TableFamily, logger: Logger) {
    this.#host = host;
    this.#family = family;
    this.#logger = logger;
    this.#ruleset = new Ruleset(host);
  }

  open(): void {
    if (!this.#isOpen) this.#checked = undefined;
    this.#isOpen = true;
    this.repair();
  }

  /** Makes FORWARD call DOCKER-USER from now on. As with dockerd, the chain and its call are never removed. */
  keepUserChain(): void {
    this.#keepsUserChain = true;
    this.#checked = undefined;
    this.repair();
  }

  /** Removes Skein's own chain. */
  close(): void {
    this.#isOpen = false;
    const objects = this.#read();
    if (!chainOf(objects, chain)) return;
    const calls = rulesOf(objects, 'FORWARD').filter((rule) => jumpsTo(rule, chain));
    const lines = [...calls.map(() => `-D FORWARD -j ${chain}`), `-F ${chain}`, `-X ${chain}`];
    this.#restore(lines, `the chain ${chain} stays`);
  }

  /**
   * Adds the rules if they are missing. After a failure, tries again when the ruleset has changed.
   * @returns false: dockerd and ufw write this chain anew whenever they start, so a repair is nothing to report.
   */
  repair(): boolean {
    if (!(this.#isOpen || this.#keepsUserChain)) return false;
    this.#ruleset.watch();
    const generation = this.#ruleset.generation();
    if (generation === this.#checked) return false;
    this.#checked = generation;
    let objects = this.#read();
    if (this.#keepsUserChain && !callsUserChain(objects)) {
      // A declaration with a colon would empty a chain that somebody has just filled.
      const creation = chainOf(objects, userChain) ? [] : [`-N ${userChain}`];
      this.#restore([...creation, `-I FORWARD 1 -j ${userChain}`], `rules in the chain ${userChain} have no effect`);
      objects = this.#read();
    }
    if (this.#isOpen && mayDrop(objects)) this.#letPass(objects);
    return false;
  }

  #letPass(objects: readonly NftObject[]): void {
    const closed = this.#dockerdBridges();
    const forward = rulesOf(objects, 'FORWARD');
    const isCalled = forward.some((rule) => jumpsTo(rule, chain));
    if (isCalled && isDeepStrictEqual(outputLinks(rulesOf(objects, chain)), [undefined, ...closed, undefined])) return;
    const position = forward.findIndex(isUserCall) + 2;
    const [from, to] = ['src', 'dst'].map((side) => `-A ${chain} -m devgroup --${side}-group ${bridgeGroup}`);
    const lines = [
      `:${chain} - [0:0]`,
      `${to} -j ACCEPT`,
      // dockerd relies on this chain to protect its containers.
      ...closed.map((name) => `${from} -o ${name} -j RETURN`),
      `${from} -j ACCEPT`,
      ...(isCalled ? [] : [`-I FORWARD ${position} -j ${chain}`]),
    ];
    this.#restore(lines, 'the chain FORWARD may drop packets of containers');
  }

  /** The rules stay. */
  [Symbol.dispose](): void {
    this.#ruleset[Symbol.dispose]();
  }

  #read(): NftObject[] {
    const table = { family: this.#family, name: 'filter' };
    if (!this.#ruleset.hasTable(table)) return [];
    using nft = Nftables.open(this.#host);
    return nft.list(table);
  }

  #dockerdBridges(): string[] {
    using route = RouteSocket.open(this.#host);
    const links = route.links.list().filter(({ deviceGroup }) => deviceGroup !== bridgeGroup);
    return links.map(({ name }) => name).filter((name) => dockerdBridge.test(name));
  }

  /** Applies all lines or none. */
  #restore(lines: readonly string[], consequence: string): void {
    const command = commands[this.#family];
    const input = ['*filter', ...lines, 'COMMIT', ''].join('\n');
    const options = { input, encoding: 'utf8', timeout: timeoutMs } as const;
    const { status, stderr, error } = this.#host.run(() => spawnSync(command, ['--noflush'], options));
    const reason = error ? errorText(error) : stderr.trim();
    if (status !== 0 && reason !== this.#failures.get(consequence)) {
      // A host without iptables is not broken.
      const level = (error as NodeJS.ErrnoException | undefined)?.code === 'ENOENT' ? 'warn' : 'error';
      this.#logger[level]({ error: reason }, `${command} failed: ${consequence}`);
    }
    this.#failures.set(consequence, status === 0 ? '' : reason);
  }
}

const chainOf = (objects: readonly NftObject[], name: string) =>
  objects.flatMap((object) => ('chain' in object && object.chain.name === name ? object.chain : []))[0];

/** A call with a condition does not count. */
const isUserCall = (rule: NftRule): boolean =>
  jumpsTo(rule, userChain) && rule.expr.every((statement) => 'jump' in statement || 'counter' in statement);

/** A call behind Skein's chain does not count, because that chain accepts. */
function callsUserChain(objects: readonly NftObject[]): boolean {
  const first = rulesOf(objects, 'FORWARD').find((rule) => isUserCall(rule) || jumpsTo(rule, chain));
  return first !== undefined && isUserCall(first);
}

const mayDrop = (objects: readonly NftObject[]): boolean =>
  chainOf(objects, 'FORWARD')?.policy === 'drop' || !rulesOf(objects, 'FORWARD').every(isUserCall);

const rulesOf = (objects: readonly NftObject[], name: string): NftRule[] =>
  objects.flatMap((object) => ('rule' in object && object.rule.chain === name ? object.rule : []));

const jumpsTo = ({ expr }: NftRule, target: string): boolean =>
  expr.some(({ jump }) => (jump as { readonly target?: string } | undefined)?.target === target);

/** @returns for each rule the link that packets go to, or undefined if it matches all. */
const outputLinks = (rules: readonly NftRule[]): unknown[] =>
  rules.map(({ expr }) => {
    const matches = expr.map(
      ({ match }) => match as { left?: { meta?: { key: string } }; right?: unknown } | undefined,
    );
    return matches.find((match) => match?.left?.meta?.key === 'oifname')?.right;
  });
