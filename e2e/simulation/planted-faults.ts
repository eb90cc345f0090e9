/** Faults that `--plant` puts into the product while it is loaded, to show that the search can find them. */
import { readFileSync } from 'node:fs';
import { registerHooks } from 'node:module';
import { fileURLToPath } from 'node:url';
import { refuse } from '../../scripts/test/command.ts';
import type { RuleName } from './verdicts.ts';

/** The file is below `packages`. */
type Fault = readonly [file: string, right: string, wrong: string];

const [manager, membership] = ['skein/src/swarm/manager', 'skein/src/swarm/node/membership.ts'];

/** One for each rule. */
export const faultsOfRules: Record<RuleName, Fault> = {
  // A command is answered before its commit is safe.
  changes: [`${manager}/manager.ts`, 'return this.#replication.store.settled(since);', 'return Promise.resolve();'],
  commands: [`${manager}/members/data-path/begin.ts`, 'if (port === gossipPort)', 'if (port !== gossipPort)'],
  effects: [
    `${manager}/goals/moves/mover.ts`,
    "{ phase: Phase.DONE, error: '' }",
    "{ phase: Phase.FAILED, error: '' }",
  ],
  rest: [`${manager}/goals/scale.ts`, 'occupied.length - replicas)', 'occupied.length - replicas - 1)'],
  errors: [`${manager}/sessions/host-watch.ts`, 'news.signal])).catch(() => {});', 'news.signal]));'],
  grace: [`${manager}/model/sessions.ts`, 'gracePeriods = 3;', 'gracePeriods = 2;'],
  failover: [`${manager}/data/failover.ts`, "? 'patient' : 'fast';", "? 'patient' : 'patient';"],
  updates: [`${manager}/replacement/turns.ts`, 'this.#taken.size < pacingOf', 'this.#taken.size <= pacingOf'],
  serves: ['skein/src/tasks/executor/readiness.ts', 'if (ports.length === 0) return false;', 'if (true) return true;'],
  // An order counts as done when it is placed.
  images: [
    `${manager}/replacement/successors.ts`,
    "if (state === State.READY) return { is: 'ready'",
    "if (state !== State.FAILED) return { is: 'ready'",
  ],
  // Names and addresses do not outlast their daemon.
  reach: ['skein/src/net/discovery/records.ts', 'recordGraceMs = 60_000;', 'recordGraceMs = 1_000;'],
  // A new daemon has no list until a manager answers.
  listed: ['skein/src/tasks/executor/service-list.ts', 'if (stored) this.#apply(', 'if (false) this.#apply('],
  waits: [
    `${manager}/sessions/expected-task.ts`,
    'isWanted(task) && hasPlace(task)',
    'isWanted(task) && task.status?.state === TaskState.RUNNING && hasPlace(task)',
  ],
  // Nodes ignore the leader's word.
  ended: ['skein/src/net/balancer/services/cluster-services.ts', 'this.#endedTasks.size === 0', 'true'],
  names: ['gossip/src/networkdb/newcomers.ts', 'if (each !== newest) this.#end(each);', 'if (false) this.#end(each);'],
  addresses: [`${manager}/addresses/restore-wait.ts`, 'setAwaited(tx, ownNodeId)', 'undefined'],
  database: ['skein/src/swarm/spec/volumes.ts', "(waitsByDefault ? 'wait' : 'follow')", "'follow'"],
  writers: ['skein/src/tasks/executor/exclusive-slots.ts', 'other of this.#runtime.running()', 'other of []'],
  // Any drain counts as the user's word that the host is off.
  plugins: [
    `${manager}/data/failover.ts`,
    'if (!node) return true;',
    'if (!node || node.spec?.availability === NodeSpec_Availability.DRAIN) return true;',
  ],
  // A run that is over ten seconds late is left out.
  due: [
    `${manager}/goals/cron/status.ts`,
    'serve(status, isOnlyOne ? due : now);',
    'serve(status, isOnlyOne ? due : now); if (now - due > 10_000) return;',
  ],
  // A run fails over like any other task.
  repeats: [`${manager}/data/failover.ts`, "if (service.scheduleStatus) return 'never';", ''],
  removed: [`${manager}/sessions/dispatcher.ts`, "if (event.action === 'delete') this.#removed(event.object.id);", ''],
  demoted: [`${manager}/members/group/key-exchange.ts`, 'if (isManager(nodeId))', 'if (true)'],
  unlock: [`${manager}/members/file-encryption.ts`, 'keys.lock(wanted?.key);', 'keys.lock(wanted?.key.toReversed());'],
  restore: ['skein/src/swarm/node/backup.ts', "['node.json', 'keys.json', ", "['node.json', "],
};

/** Each stops a task although the pull has failed, for causes other than an update. They break the rule of images. */
export const faultsOfPulls: Record<string, Fault> = {
  eviction: [`${manager}/replacement/steps.ts`, " && readiness.lacks === 'node';", ';'],
  queue: [
    `${manager}/replacement/steps.ts`,
    'if (stopsAnyway)',
    "if (stopsAnyway || (pace === Pace.QUEUE && readiness.is === 'refused'))",
  ],
  move: [`${manager}/goals/moves/mover.ts`, "if (refusal) throw new SkeinError('NotFound', refusal.text);", ''],
};

/** Races that the product has had, by the commit that has fixed each. */
export const oldFaults: Record<string, Fault> = {
  '19db1e5e': ['gossip/src/networkdb/entry-writer.ts', 'if (displaced && writer === owner)', 'if (false)'],
  '969cc9d1': [
    'gossip/src/networkdb/tables.ts',
    'if (isReachable !== this.#options.isReachable(known.owner))',
    'if (false)',
  ],
  ad077465: ['gossip/src/networkdb/newcomers.ts', 'peers.othersAt(peer);', 'peers.othersAt(peer).slice(-1);'],
  c4f8d15b: [
    'skein/src/swarm/manager/members/ca/root-rotation.ts',
    'if (rotation !== this.#rotation)',
    'if (!cluster)',
  ],
  '8d1e05fb': [membership, ', demoted.signal]', ']'],
  '1e6a32d6': [membership, 'return !hasManager && existsSync(this.#managerDirectory);', 'return false;'],
  '8df02cf5': [membership, "hasVote(this.#managerDirectory) ? 'resume' : 'join'", "'join'"],
  c994b1a9: ['skein/src/swarm/manager/goals/orchestrator.ts', ' || after?.hostAnswers !== before?.hostAnswers', ''],
  // The search has never found these two, so the test tries them last.
  '6b4c0090': ['skein/src/swarm/replication/group.ts', ' && !isForsaken', ''],
  '8f68c477': [
    'skein/src/swarm/manager/goals/moves/tidy-up.ts',
    'const target = answerOf(move.to);',
    'return void answerOf(move.to); const target = undefined;',
  ],
};

export const plantedFaults: Record<string, Fault> = { ...faultsOfRules, ...faultsOfPulls, ...oldFaults };

/** @returns a file of the product with the fault. It ends the process if the name is not listed, or the product has changed there. */
export function withFault(name: string): { url: string; source: string } {
  const [file, right = '', wrong = ''] = plantedFaults[name] ?? [];
  if (file === undefined) refuse(`--plant is "${name}": use one of ${Object.keys(plantedFaults).join(', ')}`);
  const url = import.meta.resolve(`../../packages/${file}`);
  const source = readFileSync(fileURLToPath(url), 'utf8');
  if (!source.includes(right)) refuse(`${file} no longer contains "${right}": update planted-faults.ts`);
  return { url, source: source.replace(right, () => wrong) };
}

/** Call it before the product is loaded. */
export function plant(name: string): void {
  const { url: wanted, source } = withFault(name);
  registerHooks({
    load: (url, context, next) =>
      url === wanted ? { format: 'module-typescript', source, shortCircuit: true } : next(url, context),
  });
}
