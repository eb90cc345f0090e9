import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Task } from '../../../../base/swarmkit/gen/objects_pb.js';
import { TaskState } from '../../../../base/swarmkit/gen/types_pb.js';
import { testSeed } from '../../../../base/testing.ts';
import { setImage } from '../../testing/cluster.ts';
import { type File, type Form, forms, startFirst, WritingCluster } from '../../testing/writing-cluster.ts';
import { serviceName } from '../data.ts';

const [rounds, steps] = [3, 25];
const ways = {
  'stack deploy --compose': { volumes: 'wait', compose: true, records: true },
  'stack deploy': { volumes: 'wait', compose: false, records: true },
  'stack deploy --compose in a swarm that follows': { volumes: 'follow', compose: true, records: true },
  'stack deploy in a swarm that follows': { volumes: 'follow', compose: false, records: true },
  "Docker's client": { volumes: 'wait', compose: false, records: false },
} as const;

const nameOf = ({ serviceAnnotations }: Task): string => serviceAnnotations?.name ?? '';

/** Knows only the user's files and commands. */
class Oracle {
  readonly #files: string[][] = [];
  /** By service: the file's replicas in its spec, and in its previous spec. */
  readonly #replicas = new Map<string, [number, number]>();
  judged = 0;

  deployed(file: File): void {
    this.#files.push(Object.keys(file).map((key) => `shop_${key}`));
    for (const [key, replicas] of Object.entries(file)) this.changed(`shop_${key}`, replicas);
  }

  changed(service: string, replicas = this.#of(service)[0]): void {
    this.#replicas.set(service, [replicas, this.#of(service)[0]]);
  }

  rolledBack(service: string): void {
    this.changed(service, this.#of(service)[1]);
  }

  #of(service: string): [number, number] {
    return this.#replicas.get(service) ?? [1, 1];
  }

  /** @param isNew the slot did not write there before. @returns why the task must not start beside these. */
  faultOf(task: Task, beside: readonly Task[], isNew: boolean): string | undefined {
    const name = nameOf(task);
    const own = beside.filter((other) => nameOf(other) === name);
    this.judged++;
    if (own.some(({ slot }) => slot === task.slot)) return 'its slot has another task';
    const stranger = beside
      .map(nameOf)
      .find((other) => other !== name && !this.#files.some((file) => file.includes(name) && file.includes(other)));
    if (stranger) return `no file has it together with ${stranger}`;
    return isNew && own.length >= this.#of(name)[0] ? 'its file has fewer replicas' : undefined;
  }
}

async function play(form: Form, way: (typeof ways)[keyof typeof ways], seed: number): Promise<number> {
  let state = (seed % 2_147_483_646) + 1;
  const below = (count: number): number => {
    state = (state * 48_271) % 2_147_483_647;
    return Math.floor(state / 7) % count;
  };
  const pick = <T>(list: readonly T[]): T | undefined => list[below(Math.max(1, list.length))];
  await using cluster = new WritingCluster(form, below(2) === 0 ? ['n1'] : ['n1', 'n2']);
  cluster.control.volumes.setDefault(way.volumes);
  const [oracle, history] = [new Oracle(), [`seed ${seed}`]];
  const placeOf = (task: Task): string => `${task.serviceId} ${task.slot} ${form.isRemote ? '' : task.nodeId}`;
  const written = new Set<string>();
  cluster.stops = () => below(4) === 0;
  cluster.onStart = (task, beside) => {
    // A slot that was scaled away is new when it returns.
    const isBack = cluster.tasks(task.serviceId).some((old) => old !== task && old.slot === task.slot);
    const fault = oracle.faultOf(task, beside, !written.has(placeOf(task)) || !isBack);
    written.add(placeOf(task));
    assert.equal(fault, undefined, [...history, `${nameOf(task)}.${task.slot} starts, but ${fault}`].join('\n'));
  };
  const change = below(2) === 0 ? startFirst : () => {};
  let file: File = { db: 1 };
  const deploy = (next: File, prune: boolean): void => {
    file = next;
    oracle.deployed(file);
    cluster.deploy(file, { ...way, prune, change });
    history.push(`  ${JSON.stringify(file)}, prune: ${prune}`);
  };
  const names = (): string[] => cluster.services.map(serviceName);
  const actions: Record<string, (name: string) => unknown> = {
    scale: (name) => [oracle.changed(name), cluster.scale(name, below(4))],
    update: (name) => [oracle.changed(name), cluster.change(name, (spec) => setImage(spec, `db:${below(99)}`))],
    crash: (name) => cluster.running(cluster.id(name)).map(({ id }) => cluster.report(id, TaskState.FAILED)),
    'roll back': (name) =>
      cluster.service(cluster.id(name)).previousSpec && [oracle.rolledBack(name), cluster.rollBack(name)],
    'deploy again': () => deploy(file, below(2) === 0),
    'second stack': () => [oracle.changed('copy_db', 1), cluster.deploy({ db: 1 }, { ...way, stack: 'copy', change })],
    'service create': () => names().includes('solo') || cluster.create(cluster.specOf('solo')),
    'new leader': () => cluster.restartLoops(),
    rename: () => deploy({ [pick(['db', 'postgres', 'tool']) ?? '']: 1 }, below(3) === 0),
    // Without the record, Skein does not know a file's replicas.
    ...(way.records && {
      'edit the file': () => deploy({ ...file, [pick(['db', 'tool']) ?? '']: 1 + below(2) }, false),
    }),
  };
  // Services without a record are not guarded against each other in a swarm that follows, or on a server.
  if (way.volumes === 'follow' || form === forms.NFS) delete actions['service create'];
  deploy(file, false);
  for (let step = 0; step < steps; step++) {
    cluster.run(250 * (1 + below(40)), 250);
    const [action = '', name = ''] = [pick(Object.keys(actions)), pick(names())];
    history.push(`${action} ${name}`);
    await actions[action]?.(name);
  }
  // Nothing is left waiting once the user has removed the others, and deployed the file with single replicas.
  for (const name of names()) if (!name.startsWith('shop_')) cluster.control.removeService(cluster.id(name));
  file = Object.fromEntries(Object.keys(file).map((key) => [key, 1]));
  deploy(file, true);
  cluster.stops = () => true;
  cluster.settle();
  const { running, waiting } = cluster.settle();
  // Rule 1 of the guide: another stack has made a copy of its own, so the user has to choose.
  if (/^volume data has different copies/.test(waiting)) return oracle.judged;
  const wanted = Object.values(file).reduce((sum, replicas) => sum + replicas);
  assert.deepEqual([running.length, waiting, cluster.findings()], [wanted, '', []], [...history, waiting].join('\n'));
  return oracle.judged;
}

for (const [formName, form] of Object.entries(forms))
  test(`${formName}: only the writers of a file start, whatever the way of deploying and the commands`, async (t) => {
    let judged = 0;
    for (const [index, [wayName, way]] of Object.entries(ways).entries())
      for (let round = 0; round < rounds && (way.records || form !== forms.NFS); round++)
        judged += await play(form, way, testSeed() * 1_000 + round * 10 + index).catch((cause: unknown) => {
          throw new Error(wayName, { cause });
        });
    t.diagnostic(`${judged} starts were judged`);
    assert.ok(judged > 50);
  });
