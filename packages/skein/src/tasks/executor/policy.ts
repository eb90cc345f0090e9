/** The swarm's policy rules on this host. */
import { isDeepStrictEqual } from 'node:util';
import * as z from 'zod';
import { errorText, type Logger, SerialQueue, SkeinError } from '../../base/index.ts';
import { compileRules, noRules, type RuleSet, type RuleSource, readLabels } from '../../base/policy/index.ts';
import { DamagedState, json, readStored, removeDurably, writeDurably } from '../../base/state/index.ts';
import type { Task } from '../../base/swarmkit/gen/objects_pb.js';
import { TemporaryError } from '../../swarm/agent/types.ts';

const labelled = z.object({ name: z.string(), labels: z.record(z.string(), z.string()) });
const storedRules = z.object({
  networks: z.array(labelled.extend({ id: z.string() })),
  services: z.array(labelled.extend({ networkIds: z.array(z.string()) })),
  nodeAddresses: z.array(z.string()),
});

export interface NodePolicyOptions {
  readonly file: string;
  /** Resolves when the rules are in force. If it rejects, containers that need them must fail to connect. */
  readonly enforce: (rules: RuleSet) => Promise<void>;
  /** Gets the addresses of all nodes with each message of a manager. */
  readonly setNodes?: (addresses: readonly string[]) => void;
  readonly logger: Logger;
}

/** Puts the rules from the managers in force, and saves them for the next daemon. */
export class NodePolicy {
  readonly #options: NodePolicyOptions;
  #rules: RuleSet | undefined;
  #manager: 'unheard' | 'sends rules' | 'lacks policy' = 'unheard';
  /** Rules are applied one after the other. */
  readonly #queue = new SerialQueue('the policy');

  constructor(options: NodePolicyOptions) {
    this.#options = options;
  }

  /** Undefined until the file or a manager has told them. The kernel keeps those of the previous daemon meanwhile. */
  get rules(): RuleSet | undefined {
    return this.#rules;
  }

  /** Puts the saved rules in force. */
  async restore(): Promise<void> {
    try {
      const source = readStored(this.#options.file, json(storedRules), 'wait until a manager sends the rules again');
      if (source !== undefined) await this.#queue.run(() => this.#enforce(compileRules(source)));
    } catch (error) {
      if (!(error instanceof DamagedState)) throw error;
      this.#options.logger.error({ error: errorText(error) }, 'cannot read the saved policy rules');
    }
  }

  /** @param source undefined if the manager is a dockerd. The last rules then stay in force. */
  receive(source: RuleSource | undefined): Promise<void> {
    return this.#queue.run(async () => {
      const rules = source === undefined ? (this.#rules ?? noRules) : compileRules(source);
      if (source !== undefined) this.#options.setNodes?.(source.nodeAddresses);
      const isNew = rules.version !== this.#rules?.version;
      if (isNew) await this.#enforce(rules);
      if (source !== undefined && (isNew || this.#manager === 'unheard')) await this.#save(rules, source);
      this.#manager = source === undefined ? 'lacks policy' : 'sends rules';
    });
  }

  /** Drops all rules, because the host has left the swarm. */
  leave(): Promise<void> {
    return this.#queue.run(async () => {
      this.#manager = 'unheard';
      await this.#enforce(noRules);
      removeDurably(this.#options.file);
    });
  }

  /**
   * A manager that knows policy sends the rules before the task. With any other, only the task's labels reveal them.
   * @throws Error if the task would run without rules that it should have; TemporaryError before a manager has answered.
   */
  admit(task: Task): void {
    const missing = this.#manager === 'sends rules' ? undefined : missingRules(this.#rules ?? noRules, task);
    if (missing === undefined) return;
    if (this.#manager === 'unheard') throw new TemporaryError(`waiting for the policy rules of ${missing}`);
    throw new SkeinError(
      'FailedPrecondition',
      `cannot enforce the policy labels of ${missing}, because the leading manager is a dockerd: ` +
        'run this version of Skein on the managers, or remove the labels',
    );
  }

  async #enforce(rules: RuleSet): Promise<void> {
    const { enforce, logger } = this.#options;
    try {
      await enforce(rules);
      if (rules.version !== (this.#rules?.version ?? ''))
        logger.info({ version: rules.version }, 'policy rules are in force');
    } catch (error) {
      logger.error({ err: error, version: rules.version }, 'cannot enforce all policy rules');
    }
    this.#rules = rules;
  }

  /** A file with older rules would bring them back at the next start. So it is removed if the disk is full. */
  async #save(rules: RuleSet, source: RuleSource): Promise<void> {
    const { file, logger } = this.#options;
    try {
      if (rules.version === '') return removeDurably(file);
      await writeDurably(file, JSON.stringify(storedRules.parse(source))).catch((error: unknown) => {
        removeDurably(file);
        throw error;
      });
    } catch (error) {
      logger.error({ error: errorText(error) }, 'could not save the policy rules');
    }
  }
}

/** @returns the task's service or network whose enforced labels differ from the rules in force. */
function missingRules(held: RuleSet, { serviceAnnotations, networks }: Task): string | undefined {
  const overlays = networks.flatMap(({ network }) => (network && !network.spec?.ingress ? [network] : []));
  const { rules: own } = readLabels('service', serviceAnnotations?.name ?? '', serviceAnnotations?.labels ?? {});
  if ((own.from ?? own.egress)?.mode === 'enforce') {
    const isGuarded = own.from === undefined || overlays.every(({ id }) => held.networks.has(id));
    if (!isGuarded || !isDeepStrictEqual(own, held.services.get(own.name))) return `service ${own.name}`;
  }
  for (const { id, spec } of overlays) {
    const { name, from } = readLabels('network', spec?.annotations?.name ?? '', spec?.annotations?.labels ?? {}).rules;
    if (from?.mode === 'enforce' && !isDeepStrictEqual(from, held.networks.get(id)?.from)) return `network ${name}`;
  }
  return undefined;
}
