/**
 * Keeps Skein's bridges in firewalld's zone `docker`, as dockerd does with its own. In the default zone, firewalld rejects what
 * containers send to the outside, and no other table can accept a packet again. Skein's own tables still filter.
 *
 * firewalld forgets these bridges when it reloads or restarts. It then replaces its nft table, which is the signal to add them
 * again. With the backend iptables it has no such table, and `iptables-passage.ts` lets the packets pass.
 */
import { execFile } from 'node:child_process';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { type NetworkNamespace, RouteSocket } from '@skein/netlink';
import { errorText, type Logger } from '../../../base/index.ts';
import { Ruleset, TableWatch } from '../../nftables/index.ts';
import { bridgeGroup } from './rules.ts';

const table = { family: 'inet', name: 'firewalld' } as const;
/** dockerd's names. Users' policies refer to them, and dockerd does not start while `docker_gwbridge` is in another zone. */
const zone = 'docker';
const policy = 'docker-forwarding';
/** firewalld.zone(5) and firewalld.policy(5). */
const definitions = {
  zone: `<zone target="ACCEPT"><short>${zone}</short><description>The bridges of containers</description></zone>`,
  policy: `<policy target="ACCEPT"><description>Packets to containers</description><ingress-zone name="ANY"/><egress-zone name="${zone}"/></policy>`,
} as const;
const timeoutMs = 30_000;
/** The exit code of firewall-cmd for NAME_CONFLICT. */
const nameConflict = 26;

export class FirewalldZone implements AsyncDisposable {
  readonly #host: NetworkNamespace;
  readonly #logger: Logger;
  readonly #ruleset: Ruleset;
  readonly #watch: TableWatch;
  readonly #ended = new AbortController();
  /** firewalld's table and the bridges at the last complete update. */
  #updated: string | undefined;
  /** Skein's bridges at that time. BOUNDED by the networks of this host. */
  #bridges: readonly string[] = [];
  #hasPolicy = false;
  #running: Promise<void> | undefined;
  #isRunning = false;
  #failure: string | undefined;

  /** @param host the namespace of this process. firewall-cmd cannot ask the firewalld of another one. */
  constructor(host: NetworkNamespace, logger: Logger) {
    this.#host = host;
    this.#logger = logger;
    this.#ruleset = new Ruleset(host);
    this.#watch = new TableWatch(logger);
    const repair = (): boolean => {
      void this.settle();
      return false;
    };
    this.#watch.keep({ repair }, table.name);
  }

  /**
   * Resolves when each bridge has a zone. A failure is logged, and tried again with the next check of the tables. Callers do not
   * wait for these attempts, because firewalld may hang.
   */
  async settle(): Promise<void> {
    if (this.#ended.signal.aborted) return;
    if (!this.#isRunning) this.#running = this.#run();
    if (this.#failure === undefined) await this.#running;
  }

  /** The bridges stay in the zone. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#watch[Symbol.dispose]();
    this.#ended.abort();
    await this.#running;
    this.#ruleset[Symbol.dispose]();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    try {
      this.#ruleset.watch();
      // Bridges and reloads may come during an update.
      for (;;) {
        const handle = this.#ruleset.tableHandle(table);
        if (handle === undefined) break;
        const bridges = this.#links().flatMap(({ name, deviceGroup }) => (deviceGroup === bridgeGroup ? name : []));
        const state = JSON.stringify([String(handle), bridges]);
        if (state === this.#updated) break;
        await this.#update(bridges);
        [this.#updated, this.#bridges] = [state, bridges];
      }
      this.#failure = undefined;
    } catch (error) {
      const text = errorText(error).trim();
      if (text !== this.#failure && !this.#ended.signal.aborted)
        this.#logger.error(
          { error: text },
          'cannot give the bridges a zone: firewalld may reject packets of containers',
        );
      this.#failure = text;
    } finally {
      this.#isRunning = false;
    }
  }

  async #update(bridges: readonly string[]): Promise<void> {
    const zones = await this.#zones();
    // A zone that the user has chosen stays.
    const assigned = [...zones.values()].flat();
    const missing = bridges.filter((bridge) => !assigned.some((pattern) => matches(pattern, bridge)));
    if (missing.length > 0) {
      this.#hasPolicy ||= (await this.#ask('--get-policies')).split(/\s+/).includes(policy);
      if (!(zones.has(zone) && this.#hasPolicy)) await this.#define();
      await this.#ask(`--zone=${zone}`, ...missing.map((name) => `--add-interface=${name}`));
      this.#logger.info({ bridges: missing }, `added bridges to firewalld's zone ${zone}`);
    }
    const present = this.#links().map(({ name }) => name);
    const gone = this.#bridges.filter((name) => !present.includes(name) && zones.get(zone)?.includes(name));
    if (gone.length > 0) await this.#ask(`--zone=${zone}`, ...gone.map((name) => `--remove-interface=${name}`));
  }

  /** Creates the zone and its policy if they are missing. firewalld has them only in its permanent settings, until it reloads. */
  async #define(): Promise<void> {
    using folder = mkdtempDisposableSync(join(tmpdir(), 'skein-firewalld-'));
    for (const [kind, name] of [
      ['zone', zone],
      ['policy', policy],
    ] as const) {
      const file = join(folder.path, `${name}.xml`);
      writeFileSync(file, definitions[kind]);
      await this.#ask('--permanent', `--new-${kind}-from-file=${file}`).catch((error: unknown) => {
        if ((error as { code?: unknown }).code !== nameConflict) throw error;
      });
    }
    this.#logger.info({ zone, policy }, 'reloading firewalld for a new zone and its policy');
    await this.#ask('--reload');
    this.#hasPolicy = true;
  }

  /** @returns the interfaces of each zone. */
  async #zones(): Promise<Map<string, string[]>> {
    const sections = (await this.#ask('--list-all-zones')).trim().split(/\n+(?=\S)/);
    return new Map(
      sections.map((text) => [
        /^\S*/.exec(text)?.[0] ?? '',
        /^ +interfaces:(.*)/m.exec(text)?.[1]?.match(/\S+/g) ?? [],
      ]),
    );
  }

  async #ask(...words: string[]): Promise<string> {
    const options = { timeout: timeoutMs, signal: this.#ended.signal };
    return (await promisify(execFile)('firewall-cmd', words, options)).stdout;
  }

  #links() {
    using route = RouteSocket.open(this.#host);
    return route.links.list().filter(({ kind }) => kind === 'bridge');
  }
}

/** `br-+` stands for all names that begin with `br-`. */
const matches = (pattern: string, name: string): boolean =>
  /[+*]$/.test(pattern) ? name.startsWith(pattern.slice(0, -1)) : pattern === name;
