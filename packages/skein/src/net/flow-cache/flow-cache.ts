/** Keeps the programs of the flow cache on the host's uplinks, and on the ports of containers that have published ports. */
import {
  type BpfMap,
  detachFromLink,
  type Link,
  type NetworkNamespace,
  RouteSocket,
  supportedAttachment,
} from '@skein/netlink';
import { errorText, ignoring, type Logger, noteBpfRefusal } from '../../base/index.ts';
import { isOurAlias } from '../links/index.ts';
import { attachedProgram } from '../programs/index.ts';
import { sampledRules, type UserRules } from '../user-rules/index.ts';
import { CachePrograms, programNames } from './programs.ts';

export interface FlowCacheOptions {
  readonly host: NetworkNamespace;
  /** How programs are attached. */
  readonly fastPath: 'auto' | 'clsact' | 'off';
  readonly isOn: boolean;
  readonly userRules: UserRules;
  readonly logger: Logger;
}

/** The container of the mesh is its entrance. */
type Caller = 'mesh' | 'containers';

export class FlowCache implements Disposable {
  readonly #options: FlowCacheOptions;
  /** IDs of containers. BOUNDED by the containers of this host. */
  readonly #followed = new Map<Caller, readonly string[]>();
  /** Indices of the links with this daemon's programs. BOUNDED by the host's links. */
  #attached: ReadonlySet<number> = new Set();
  #inherited: BpfMap | undefined;
  #programs: CachePrograms | undefined;
  #refusal: string | undefined;
  #isWanted: boolean;
  #needyRules: readonly string[] = [];
  readonly #unwatch: () => void;

  /** Takes over the connections of an earlier daemon, also if the cache is off now: conntrack depends on the programs. */
  constructor(options: FlowCacheOptions) {
    this.#options = options;
    this.#isWanted = options.isOn;
    this.#unwatch = options.userRules.onChange(() => this.findLinks());
    this.#try(() => {
      const links = this.#linksWithPrograms();
      this.#inherited = links
        .values()
        .map((link) => this.#flowsAt(link))
        .find(Boolean);
      if ((this.#inherited?.entries().length ?? 0) === 0) return this.#detach(links);
      this.#followRules();
      this.#attach(links);
    });
  }

  /** `on`, or `off` with a reason unless that is the setting. */
  get status(): string {
    if (this.#refusal !== undefined) return `off (${this.#refusal})`;
    if (!this.#isWanted) return 'off';
    if (this.#options.fastPath === 'off') return 'off (--fast-path=off)';
    return this.#isOn ? 'on' : `off (the firewall may need every packet: ${this.#needyRules[0]})`;
  }

  /** The user's rules for which the cache stands back, and the errors of reading others. */
  get needyRules(): readonly string[] {
    return this.#needyRules;
  }

  get #isAllowed(): boolean {
    return this.#isWanted && this.#options.fastPath !== 'off' && this.#refusal === undefined;
  }

  get #isOn(): boolean {
    return this.#isAllowed && this.#needyRules.length === 0;
  }

  /** When it is off, the programs stay and look after the connections that they have. */
  setOn(isWanted: boolean): void {
    this.#isWanted = isWanted;
    this.findLinks();
  }

  /** Sets one caller's containers that have published TCP ports. Call it after their links and rules exist. */
  follow(caller: Caller, containerIds: Iterable<string>): void {
    this.#followed.set(caller, [...containerIds]);
    this.findLinks();
  }

  /** Follows the host's addresses and firewall. A link keeps its programs until it is deleted. */
  findLinks(): void {
    const containers = new Set([...this.#followed.values()].flat());
    if (containers.size === 0 && this.#programs === undefined) return;
    this.#try(() => {
      this.#followRules();
      if (!this.#isOn || containers.size === 0) return;
      using route = RouteSocket.open(this.#options.host);
      const addressed = new Set(route.addresses.list({ family: 'ipv4' }).map(({ index }) => index));
      const isUplink = ({ index, mac, loopback, alias }: Link): boolean =>
        addressed.has(index) && mac?.length === 17 && !loopback && !isOurAlias(alias);
      const owner = ({ alias = '' }: Link): string => (isOurAlias(alias) && alias.split(':')[2]) || '';
      const links = route.links.list();
      this.#attach(
        links.filter((link) => isUplink(link) || containers.has(owner(link)) || this.#attached.has(link.index)),
      );
      this.#programs?.setEntrance(links.find((link) => this.#followed.get('mesh')?.includes(owner(link)))?.index ?? 0);
    });
  }

  /** The programs stay as long as a container's port has them. */
  [Symbol.dispose](): void {
    this.#unwatch();
    this.#try(() => {
      const links = this.#attached.size > 0 ? this.#linksWithPrograms() : [];
      if (!links.some(({ alias }) => isOurAlias(alias))) this.#detach(links);
    });
    this.#followed.clear();
    this.#programs?.[Symbol.dispose]();
    this.#inherited?.[Symbol.dispose]();
  }

  #followRules(): void {
    const firewall = this.#isAllowed ? this.#options.userRules.current() : undefined;
    const rules = firewall ? [...sampledRules(firewall), ...firewall.unread] : [];
    if (rules.length > 0 && this.#needyRules.length === 0)
      this.#options.logger.info({ rule: rules[0] }, 'the flow cache stands back: the firewall may need every packet');
    this.#needyRules = rules;
    this.#programs?.setOn(this.#isOn);
  }

  #attach(links: readonly Link[]): void {
    const { fastPath, host, logger } = this.#options;
    try {
      this.#programs ??= new CachePrograms(
        { host, logger, isOn: this.#isOn, attachment: fastPath === 'clsact' ? fastPath : supportedAttachment() },
        this.#inherited,
      );
    } catch (error) {
      this.#refusal = noteBpfRefusal('flow-cache', error, logger);
      this.#detach(links);
      return;
    }
    for (const { index, alias } of links) {
      if (!this.#attached.has(index)) ignoring(['ENODEV'], () => this.#programs?.attach(index, isOurAlias(alias)));
    }
    this.#attached = new Set(links.map(({ index }) => index));
  }

  #detach(links: readonly Link[]): void {
    for (const { index } of links) {
      for (const direction of ['ingress', 'egress'] as const)
        detachFromLink({ namespace: this.#options.host, index, direction }, programNames[direction]);
    }
  }

  #linksWithPrograms(): Link[] {
    using route = RouteSocket.open(this.#options.host);
    return route.links.list().filter((link) => {
      using program = this.#programAt(link);
      return program !== undefined;
    });
  }

  #flowsAt(link: Link): BpfMap | undefined {
    using program = this.#programAt(link);
    const maps = program?.maps() ?? [];
    const flows = maps.find(({ spec }) => spec.name === 'flows');
    for (const map of maps) if (map !== flows) map[Symbol.dispose]();
    return flows;
  }

  #programAt({ index }: Link) {
    const target = { namespace: this.#options.host, index, direction: 'egress' } as const;
    return ignoring(['ENODEV'], () => attachedProgram(target, programNames.egress));
  }

  #try(action: () => void): void {
    try {
      action();
    } catch (error) {
      this.#options.logger.error({ error: errorText(error) }, 'cannot change the links of the flow cache');
    }
  }
}
