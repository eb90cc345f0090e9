/** Keeps the kernel in line with the egress rules of this host's tasks. */
import { isDeepStrictEqual } from 'node:util';
import { type NetworkNamespace, normalizeAddress } from '@skein/netlink';
import { errorText, everyTick, type Logger, RepeatedMessages, SkeinError } from '../../base/index.ts';
import { egressLabel, type RuleSet } from '../../base/policy/index.ts';
import { plainAddresses } from '../links/index.ts';
import { ManagedTable, TableWatch } from '../nftables/index.ts';
import { AttemptReader } from './attempts.ts';
import { reviewFlows } from './connections.ts';
import { type HostRules, hostShape } from './host-table.ts';
import { SourceChecks } from './source-checks.ts';
import type { EgressCount, EgressTask, RuledTask } from './types.ts';

export interface EgressOptions {
  readonly host: NetworkNamespace;
  readonly logger: Logger;
  /** Milliseconds between two checks of the programs, and between attempts after a failure. */
  readonly resyncIntervalMs?: number;
}

const defaultResyncIntervalMs = 10_000;
/** Older counts are dropped if nobody takes them. */
const mostCounts = 32_768;
/** Replaces service and rule of the tasks that only answer. No real service has this name. */
const internal = { service: '_internal', rule: { mode: 'enforce', entries: [], implied: false } } as const;
const isEnforced = ({ rule }: RuledTask): boolean => rule.mode === 'enforce';
const idOf = ({ container }: EgressTask): string => container.containerId;

export class Egress implements Disposable {
  readonly #options: EgressOptions;
  readonly #repeats: RepeatedMessages;
  readonly #tables: TableWatch;
  readonly #table: ManagedTable<HostRules>;
  readonly #sourceChecks: SourceChecks;
  readonly #reader = new AttemptReader();
  readonly #resync: Disposable;
  #rules: RuleSet | undefined;
  #tasks: (() => readonly EgressTask[]) | undefined;
  /** The content of the host's table. */
  #applied: HostRules | undefined;
  /** The tasks at the last complete update. Undefined after a failure, or if an earlier daemon has left its table. */
  #ruled: readonly RuledTask[] | undefined;
  /** Service → what its open flows were last compared with. BOUNDED by the services of this host. */
  #reviewed = new Map<string, unknown>();
  #failure: string | undefined;
  /** BOUNDED by `mostCounts`. */
  #counts: EgressCount[] = [];

  constructor(options: EgressOptions) {
    const { host, logger, resyncIntervalMs = defaultResyncIntervalMs } = options;
    this.#options = options;
    this.#repeats = new RepeatedMessages(logger);
    this.#tables = new TableWatch(logger);
    this.#table = ManagedTable.open(host, hostShape);
    this.#ruled = this.#table.exists() ? undefined : [];
    this.#tables.keep(this.#table, 'skein-egress');
    this.#sourceChecks = new SourceChecks(host);
    this.#resync = everyTick(resyncIntervalMs, () => this.#update(true));
  }

  /** Call it when all running tasks are known. The kernel keeps the rules of an earlier daemon until then, and until `setRules`. */
  follow(tasks: () => readonly EgressTask[]): void {
    this.#tasks = tasks;
    this.update();
  }

  /** Closes the connections that the rules forbid. A failure is logged, shows in `problems`, and is tried again. */
  setRules(rules: RuleSet): void {
    this.#rules = rules;
    this.update();
  }

  /** Call it when a task has come or gone. It reports a failure as `setRules` does. */
  update(): void {
    this.#update(false);
  }

  /** Call it between creating a task's network and starting it. @throws SkeinError FailedPrecondition if it must not start. */
  admit(service: string | undefined, onlyAnswers = false): void {
    this.update();
    const obstacle = this.#rules === undefined ? 'no manager has answered yet' : this.#failure;
    if (onlyAnswers && obstacle !== undefined)
      throw new SkeinError(
        'FailedPrecondition',
        `cannot open ports of mode host for service ${service} and keep its networks internal: ${obstacle}`,
      );
    const rule = service === undefined ? undefined : this.#rules?.services.get(service)?.egress;
    if (rule?.mode === 'enforce' && this.#failure !== undefined)
      throw new SkeinError(
        'FailedPrecondition',
        `cannot enforce ${egressLabel} of service ${service}: ${this.#failure}`,
      );
  }

  /** @returns whether the service may reach nothing outside. */
  isSealed(service: string): boolean {
    const rule = this.#rules?.services.get(service)?.egress;
    return rule?.mode === 'enforce' && rule.entries.length === 0;
  }

  /** @returns the attempts that rules have denied or audited since the last call. */
  takeVerdicts(): EgressCount[] {
    this.#collect();
    return this.#counts.splice(0);
  }

  /** Changes nothing. @returns clauses for people; none if the rules are in force. */
  problems(): string[] {
    if (this.#failure !== undefined) return [this.#failure];
    const lacksTable = this.#applied !== undefined && !this.#table.exists();
    return [
      ...(lacksTable ? ['the nft table skein-egress is missing'] : []),
      ...this.#sourceChecks.problems(this.#ruled?.filter(isEnforced) ?? []),
    ];
  }

  /** Everything in the kernel stays as it is. */
  [Symbol.dispose](): void {
    this.#resync[Symbol.dispose]();
    this.#tasks = undefined;
    this.#tables[Symbol.dispose]();
    this.#table[Symbol.dispose]();
  }

  #update(isRepair: boolean): void {
    if (this.#rules === undefined || this.#tasks === undefined) return;
    const rules = this.#rules;
    const tasks = this.#tasks();
    const ruled = tasks.flatMap((task): RuledTask | [] => {
      if (task.onlyAnswers) return { ...task, ...internal };
      const rule = rules.services.get(task.service)?.egress;
      return rule === undefined ? [] : { ...task, rule };
    });
    if (ruled.length === 0 && this.#ruled?.length === 0) return;
    try {
      this.#applyTable(rules, ruled);
      if (isRepair || !isDeepStrictEqual(ruled, this.#ruled)) this.#checkSources(tasks, ruled);
    } catch (error) {
      this.#failure = errorText(error);
      this.#ruled = undefined;
      this.#repeats.warn(this.#failure, { error: this.#failure }, `cannot enforce ${egressLabel}`);
      return;
    }
    this.#failure = undefined;
    this.#orWarn('cannot review the open connections of tasks', () => this.#review(rules, ruled));
  }

  #applyTable({ nodeAddresses }: RuleSet, ruled: readonly RuledTask[]): void {
    const tasks = new Map(
      ruled.flatMap(({ service, container: { gateway } }) =>
        (gateway ? plainAddresses(gateway) : []).map((address) => [address, service] as const),
      ),
    );
    const services = new Map(ruled.map(({ service, rule }) => [service, rule]));
    const wanted =
      ruled.length === 0 ? undefined : { services, tasks, nodes: [...new Set(nodeAddresses.map(normalizeAddress))] };
    if (this.#ruled !== undefined && isDeepStrictEqual(wanted, this.#applied)) return;
    // The counts so far have the verdicts of the old rules.
    if (!isDeepStrictEqual(wanted?.services, this.#applied?.services))
      this.#orWarn('cannot read the denied connections of tasks', () => this.#collect());
    if (wanted !== undefined) this.#table.apply(wanted);
    // Removing also ends the repairs of a table that is missing.
    else if (this.#applied !== undefined || this.#failure !== undefined || this.#table.exists()) this.#table.remove();
    this.#applied = wanted;
  }

  #checkSources(tasks: readonly EgressTask[], ruled: readonly RuledTask[]): void {
    const closed = ruled.filter(isEnforced);
    const now = new Set(closed.map(idOf));
    const before = this.#ruled && new Set(this.#ruled.filter(isEnforced).map(idOf));
    const opened = tasks.filter((task) => !now.has(idOf(task)) && (before?.has(idOf(task)) ?? true));
    this.#sourceChecks.apply(closed, opened);
    this.#ruled = ruled;
  }

  #review(rules: RuleSet, ruled: readonly RuledTask[]): void {
    const wanted = new Map(ruled.map(({ service, rule }) => [service, [rule, rules.nodeAddresses]]));
    const changed = ruled.filter(({ service }) => !isDeepStrictEqual(wanted.get(service), this.#reviewed.get(service)));
    if (changed.length > 0) this.#count(reviewFlows(this.#options.host, rules, changed));
    this.#reviewed = wanted;
  }

  #collect(): void {
    const services = this.#applied?.services;
    this.#count(this.#reader.read(services ? this.#table.read() : [], services ?? new Map()));
  }

  #count(counts: readonly EgressCount[]): void {
    this.#counts = this.#counts.concat(counts.filter(({ service }) => service !== internal.service)).slice(-mostCounts);
  }

  /** The rules are in force without these steps. */
  #orWarn(message: string, step: () => void): void {
    try {
      step();
    } catch (error) {
      this.#repeats.warn(message, { error: errorText(error) }, message);
    }
  }
}
