/** A running etcd: its data, its membership, and the requests that wait for the log. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TxnRequest } from '../../../packages/skein/src/swarm/replication/gen/rpc_pb.js';
import type { Machine } from '../platform/machine.ts';
import { as, type Process } from '../platform/process.ts';
import { Keys } from './keys.ts';
import { type Member, type Message, Raft, type Stored } from './raft.ts';
import { type Stream, Streams } from './streams.ts';

type Operation =
  | { readonly kind: 'write'; readonly request: TxnRequest }
  /** A read that has to be current, and the announcement with which a member starts. */
  | { readonly kind: 'read' }
  | { readonly kind: 'add' | 'promote' | 'remove'; readonly member: Member };
type Change = Operation & { readonly ticket?: object };

type Envelope =
  | { readonly kind: 'raft'; readonly cluster: bigint; readonly message: Message<Change> }
  | { readonly kind: 'members'; readonly cluster: bigint; readonly members: readonly Member[] }
  | { readonly kind: 'removed' };

type Data = Stored<Change> & { readonly cluster: bigint };

export interface Settings {
  readonly name: string;
  readonly directory: string;
  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly initialCluster: readonly string[];
  readonly isNew: boolean;
  readonly forcesNew: boolean;
  readonly log: (line: string) => void;
  readonly exit: (code: number, reason: string) => void;
}

/** A file in the data directory has the index. So the data moves and ends with that directory. */
const dataOf = new WeakMap<Machine, Data[]>();
/** Far less than the product asks for, so that short runs meet a compacted history. */
const history = { revisions: 30n, everyTicks: 120 };
const joinTimeoutMs = 10_000;

export class EtcdMember {
  readonly process: Process;
  readonly keys = new Keys();
  members: readonly Member[] = [];
  /** etcd answers no client before it has had a leader. */
  isServing = false;
  /** Called after each change of the keys, the leader or `isServing`. */
  readonly listeners = new Set<() => void>();
  readonly #settings: Settings;
  readonly #streams: Streams<Envelope>;
  readonly #removed = new Set<bigint>();
  readonly #pending = new Set<{ operation: Operation; isSent: boolean; done: (succeeded: boolean) => void }>();
  /** Whom a new member knows until its log has told it. */
  #contacts: readonly Member[] = [];
  #run: { readonly data: Data; readonly raft: Raft<Change> } | undefined;

  /** Call it in the process. */
  constructor(process: Process, settings: Settings) {
    this.process = process;
    this.#settings = settings;
    this.#streams = new Streams({
      process,
      name: settings.name,
      ownId: () => this.id,
      accept: (caller, stream) => this.#accept(caller, stream),
      receive: (envelope) => this.#receive(envelope),
    });
    const data = this.#load();
    if (data) this.#start(settings.forcesNew ? alone(data) : data);
    else if (settings.isNew) {
      const member = { id: this.newId(), name: settings.name, isLearner: false };
      this.#start(this.#create(member.id, this.newId(), [{ term: 1, change: { kind: 'add', member } }]));
    } else {
      this.#streams.follow(settings.initialCluster.map((name) => ({ id: 0n, name })));
      process.after(joinTimeoutMs, () => this.#run ?? settings.exit(1, 'cannot fetch cluster info from peer urls'));
    }
  }

  get id(): bigint {
    return this.#run?.data.id ?? 0n;
  }

  get raft(): Raft<Change> | undefined {
    return this.#run?.raft;
  }

  get stored(): Stored<unknown> | undefined {
    return this.#run?.data;
  }

  get isLearner(): boolean {
    return this.members.some(({ id, isLearner }) => id === this.id && isLearner);
  }

  newId(): bigint {
    return BigInt(this.process.scheduler.dice.between(1, 2 ** 31));
  }

  /** Calls `done` when this member has applied the operation, which may be never. @returns a function that gives up. */
  submit(operation: Operation, done: (succeeded: boolean) => void): () => void {
    const ticket = { operation, isSent: false, done };
    this.#pending.add(ticket);
    this.#propose();
    return () => void this.#pending.delete(ticket);
  }

  #propose({ repeatsReads = false } = {}): void {
    for (const ticket of [...this.#pending]) {
      if (!this.raft?.leader || (ticket.isSent && !(repeatsReads && ticket.operation.kind === 'read'))) continue;
      ticket.isSent = true;
      this.raft.propose({ ...ticket.operation, ticket });
    }
  }

  #start(data: Data): void {
    const [{ process }, { heartbeatMs, electionMs, log }] = [this, this.#settings];
    const raft = new Raft<Change>({
      stored: data,
      electionTicks: Math.floor(electionMs / heartbeatMs),
      dice: process.scheduler.dice,
      members: () => this.members,
      isOfMembership: (change) => 'member' in change,
      send: (to, message) => this.#streams.send(to, { kind: 'raft', cluster: data.cluster, message }),
      apply: (change) => this.#apply(change),
      leaderChanged: () =>
        process.after(0, () => {
          log('{"level":"info","msg":"raft.node: it changed leader"}');
          this.#propose({ repeatsReads: true });
          this.#notify();
        }),
    });
    this.#run = { data, raft };
    raft.applyCommitted();
    this.#streams.follow(this.#peers());
    const tick = (count: number): void => {
      if (count % history.everyTicks === 0) this.keys.compacted = this.keys.revision - history.revisions;
      this.#propose({ repeatsReads: true });
      raft.tick();
      process.after(heartbeatMs, () => tick(count + 1));
    };
    process.after(heartbeatMs, () => tick(1));
    this.submit({ kind: 'read' }, () => {
      this.isServing = true;
    });
  }

  #apply(change: Change): void {
    let succeeded = true;
    if (change.kind === 'write') succeeded = this.keys.transact(change.request);
    else if (change.kind !== 'read') {
      const after = changed(this.members, change);
      succeeded = after !== this.members;
      this.members = after;
      if (change.kind === 'remove') this.#removed.add(change.member.id);
      if (this.#removed.has(this.id))
        this.#settings.exit(0, 'the member has been permanently removed from the cluster');
      else this.process.after(0, () => this.#streams.follow(this.#peers()));
    }
    const ticket = [...this.#pending].find((each) => each === change.ticket);
    if (ticket && this.#pending.delete(ticket)) ticket.done(succeeded);
    this.#notify();
  }

  #peers(): readonly Member[] {
    return this.members.some(({ id }) => id === this.id) ? this.members : this.#contacts;
  }

  #notify(): void {
    for (const listener of [...this.listeners]) listener();
  }

  #accept(caller: bigint, stream: Stream<Envelope>): boolean {
    if (this.#run === undefined) return false;
    if (caller === 0n) stream.send({ kind: 'members', cluster: this.#run.data.cluster, members: this.members });
    else if (this.#removed.has(caller)) stream.send({ kind: 'removed' });
    return caller !== 0n && !this.#removed.has(caller);
  }

  #receive(envelope: Envelope): void {
    const { name, initialCluster, exit } = this.#settings;
    if (envelope.kind === 'removed') exit(0, 'the member has been permanently removed from the cluster');
    else if (envelope.kind === 'raft') {
      const isForUs = envelope.cluster === this.#run?.data.cluster && !this.#removed.has(envelope.message.from);
      if (isForUs) this.raft?.receive(envelope.message);
    } else if (this.#run === undefined) {
      const { members, cluster } = envelope;
      const own = members.find((member) => member.name === name);
      if (!own || members.length !== initialCluster.length) {
        exit(1, 'member count is unequal');
        return;
      }
      if (!own.isLearner) {
        exit(1, 'member has already been bootstrapped');
        return;
      }
      this.#contacts = members;
      this.#start(this.#create(own.id, cluster, []));
    }
  }

  get #file(): string {
    return join(this.#settings.directory, 'member', 'index');
  }

  #load(): Data | undefined {
    const index = as(undefined, () => (existsSync(this.#file) ? Number(readFileSync(this.#file, 'utf8')) : -1));
    return dataOf.get(this.process.machine)?.[index];
  }

  #create(id: bigint, cluster: bigint, log: Data['log']): Data {
    const data = { id, cluster, log, term: log.length, commit: log.length, vote: 0n };
    const all = dataOf.get(this.process.machine) ?? [];
    dataOf.set(this.process.machine, all);
    as(undefined, () => {
      mkdirSync(join(this.#file, '..'), { recursive: true });
      writeFileSync(this.#file, String(all.push(data) - 1));
    });
    return data;
  }
}

/** @returns the same list if the change is not possible. */
function changed(
  members: readonly Member[],
  { kind, member }: Extract<Operation, { member: Member }>,
): readonly Member[] {
  if (kind === 'add') return members.some(({ name }) => name === member.name) ? members : [...members, member];
  if (!members.some(({ id }) => id === member.id)) return members;
  const promoted = kind === 'promote' ? [{ ...member, isLearner: false }] : [];
  return members.flatMap((each) => (each.id === member.id ? promoted : each));
}

/** `--force-new-cluster` drops what is not committed, and removes the other members. */
function alone(data: Data): Data {
  data.log.length = data.commit;
  const members = data.log.reduce<readonly Member[]>(
    (list, { change }) => (change && 'member' in change ? changed(list, change) : list),
    [],
  );
  for (const member of members)
    data.commit = data.log.push({
      term: data.term,
      change: { kind: member.id === data.id ? 'promote' : 'remove', member },
    });
  return data;
}
