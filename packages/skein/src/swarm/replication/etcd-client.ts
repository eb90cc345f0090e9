import { connect } from 'node:net';
import { create, type MessageInitShape } from '@bufbuild/protobuf';
import { type Client, createClient } from '@connectrpc/connect';
import { createGrpcTransport } from '@connectrpc/connect-node';
import { errorText } from '../../base/index.ts';
import { SessionManager } from '../../base/network/session-manager.ts';
import { headKey, type KeyChange } from './entries.ts';
import {
  AlarmRequest_AlarmAction,
  AlarmType,
  Cluster,
  Compare_CompareTarget,
  type Event,
  Event_EventType,
  type KeyValue,
  KV,
  Maintenance,
  type RequestOpSchema,
  type StatusResponse,
  Watch,
  type WatchRequest,
  WatchRequestSchema,
} from './gen/rpc_pb.js';
import { type KeyEntry, type KeyValues, NoHistory, type Revision } from './key-values.ts';

/** Timeout of a call, in milliseconds. It is long, because repeating a slow call only adds load. */
const callTimeoutMs = 10_000;
/** A transfer continues after this time, but a daemon that stops does not wait for it. */
const transferTimeoutMs = 3_000;
/** For calls that go through the whole database. */
const upkeepTimeoutMs = 300_000;
/** Every key is in this range: `head`, `n/…` and `o/…`. */
const allKeys = { key: Buffer.from('h'), rangeEnd: Buffer.from('p') };
/** Entries read at a time. */
const pageSize = 500n;

/** A manager as etcd knows it. */
export interface EtcdMember {
  readonly id: bigint;
  readonly nodeId: string;
  /** Receives everything, but does not vote yet. */
  readonly isLearner: boolean;
}

/** The URL at which etcd's other members reach a manager's: a socket in their working directory. */
export const peerSocket = (nodeId: string): string => `${nodeId}:2380`;
export const peerUrl = (nodeId: string): string => `unix://${peerSocket(nodeId)}`;

/** This manager's own etcd. */
export class EtcdClient implements KeyValues, Disposable {
  readonly #sessions: SessionManager;
  readonly #kv: Client<typeof KV>;
  readonly #watch: Client<typeof Watch>;
  readonly #cluster: Client<typeof Cluster>;
  readonly #maintenance: Client<typeof Maintenance>;

  /** @param socket is opened by the first call, and again whenever etcd has restarted. */
  constructor(socket: string) {
    const baseUrl = 'http://localhost';
    this.#sessions = new SessionManager(baseUrl, {}, { createConnection: () => connect(socket) });
    const transport = createGrpcTransport({ baseUrl, sessionManager: this.#sessions });
    this.#kv = createClient(KV, transport);
    this.#watch = createClient(Watch, transport);
    this.#cluster = createClient(Cluster, transport);
    this.#maintenance = createClient(Maintenance, transport);
  }

  async write(after: bigint, changes: readonly KeyChange[], signal: AbortSignal): Promise<bigint | undefined> {
    const compare = {
      key: Buffer.from(headKey),
      target: Compare_CompareTarget.MOD,
      targetUnion: { case: 'modRevision', value: after },
    } as const;
    const options = { signal, timeoutMs: callTimeoutMs };
    const { succeeded, header } = await this.#kv.txn({ compare: [compare], success: changes.map(operation) }, options);
    return succeeded ? header?.revision : undefined;
  }

  async readHeadAfterElection(signal: AbortSignal): Promise<KeyEntry | undefined> {
    // This changes nothing, but goes through the log. When it is done, this member has everything before it.
    const deletion = operation({ key: 'a key that does not exist', value: undefined });
    await this.#kv.txn({ success: [deletion] }, { signal, timeoutMs: callTimeoutMs });
    return await this.readOwnHead(signal);
  }

  readHead(signal: AbortSignal): Promise<KeyEntry | undefined> {
    return this.#readHead({ serializable: false }, signal);
  }

  readOwnHead(signal: AbortSignal): Promise<KeyEntry | undefined> {
    return this.#readHead({ serializable: true }, signal);
  }

  async #readHead(
    { serializable }: { readonly serializable: boolean },
    signal: AbortSignal,
  ): Promise<KeyEntry | undefined> {
    const call = { signal, timeoutMs: callTimeoutMs };
    const { kvs } = await this.#kv.range({ key: Buffer.from(headKey), serializable }, call);
    return kvs[0] && { value: kvs[0].value, revision: kvs[0].modRevision };
  }

  async readAll(signal: AbortSignal): Promise<Revision> {
    const entries: KeyValue[] = [];
    let revision = 0n;
    let key: Uint8Array = allKeys.key;
    for (let more = true; more;) {
      const request = { ...allKeys, key, limit: pageSize, revision, serializable: true };
      const page = await this.#kv.range(request, { signal, timeoutMs: callTimeoutMs });
      revision ||= page.header?.revision ?? 0n;
      entries.push(...page.kvs);
      key = Buffer.concat([page.kvs.at(-1)?.key ?? key, Buffer.of(0)]);
      more = page.more;
    }
    entries.sort((a, b) => Number(a.createRevision - b.createRevision));
    return { revision, changes: entries.map(({ key, value }) => ({ key: Buffer.from(key).toString(), value })) };
  }

  async *watch(after: bigint, signal: AbortSignal): AsyncIterable<Revision> {
    const request = create(WatchRequestSchema, {
      requestUnion: { case: 'createRequest', value: { ...allKeys, startRevision: after + 1n } },
    });
    const ended = new AbortController();
    const stop = AbortSignal.any([signal, ended.signal]);
    try {
      for await (const response of this.#watch.watch(once(request, stop), { signal: stop, timeoutMs: 0 })) {
        if (response.compactRevision > 0n) throw new NoHistory(`etcd has compacted revision ${after + 1n}`);
        if (response.canceled) throw new Error(`etcd ended the watch: ${response.cancelReason}`);
        yield* byRevision(response.events);
      }
    } catch (error) {
      throw /learner/.test(errorText(error)) ? new NoHistory('etcd does not vote yet', { cause: error }) : error;
    } finally {
      ended.abort();
    }
  }

  /** @returns what this member knows by itself. */
  status(signal: AbortSignal, timeoutMs = callTimeoutMs): Promise<StatusResponse> {
    return this.#maintenance.status({}, { signal, timeoutMs });
  }

  async members(signal: AbortSignal, timeoutMs = callTimeoutMs): Promise<EtcdMember[]> {
    const { members } = await this.#cluster.memberList({}, { signal, timeoutMs });
    return members.map(({ ID, peerURLs, isLearner }) => ({ id: ID, nodeId: nodeIdOf(peerURLs), isLearner }));
  }

  /** Adds a manager that receives everything, but does not vote yet. */
  async addLearner(nodeId: string, signal: AbortSignal): Promise<void> {
    const request = { peerURLs: [peerUrl(nodeId)], isLearner: true };
    await this.#cluster.memberAdd(request, { signal, timeoutMs: callTimeoutMs });
  }

  /** Lets a learner vote. @throws ConnectError while it lacks more than a little. */
  async promote(id: bigint, signal: AbortSignal): Promise<void> {
    await this.#cluster.memberPromote({ ID: id }, { signal, timeoutMs: callTimeoutMs });
  }

  async remove(id: bigint, signal: AbortSignal): Promise<void> {
    await this.#cluster.memberRemove({ ID: id }, { signal, timeoutMs: callTimeoutMs });
  }

  /** Makes another member the raft leader. Only the leader can do this. */
  async moveLeader(id: bigint, signal: AbortSignal): Promise<void> {
    await this.#maintenance.moveLeader({ targetID: id }, { signal, timeoutMs: transferTimeoutMs });
  }

  /** Drops the revisions before this one, on all members. */
  async compact(revision: bigint, signal: AbortSignal): Promise<void> {
    try {
      await this.#kv.compact({ revision, physical: true }, { signal, timeoutMs: upkeepTimeoutMs });
    } catch (error) {
      if (!/has been compacted/.test(errorText(error))) throw error;
    }
  }

  /** Rewrites this member's file without its unused pages. */
  async defragment(signal: AbortSignal): Promise<void> {
    await this.#maintenance.defragment({}, { signal, timeoutMs: upkeepTimeoutMs });
  }

  /** A member that still lacks space raises its alarm again with the next write. */
  async endSpaceAlarms(signal: AbortSignal): Promise<void> {
    const call = { signal, timeoutMs: callTimeoutMs };
    const { alarms } = await this.#maintenance.alarm({ alarm: AlarmType.NOSPACE }, call);
    for (const { memberID, alarm } of alarms)
      await this.#maintenance.alarm({ action: AlarmRequest_AlarmAction.DEACTIVATE, memberID, alarm }, call);
  }

  [Symbol.dispose](): void {
    this.#sessions.abort();
  }
}

function operation({ key, value }: KeyChange): MessageInitShape<typeof RequestOpSchema> {
  const bytes = Buffer.from(key);
  return value
    ? { request: { case: 'requestPut', value: { key: bytes, value } } }
    : { request: { case: 'requestDeleteRange', value: { key: bytes } } };
}

/** Sends one request and keeps the stream open until the signal aborts. */
async function* once(request: WatchRequest, signal: AbortSignal): AsyncIterable<WatchRequest> {
  yield request;
  if (!signal.aborted) await new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }));
}

/** etcd sends all events of a revision together. */
function* byRevision(events: readonly Event[]): Iterable<Revision> {
  let current: { revision: bigint; changes: KeyChange[] } | undefined;
  for (const { type, kv } of events) {
    if (!kv) continue;
    if (current?.revision !== kv.modRevision) {
      if (current) yield current;
      current = { revision: kv.modRevision, changes: [] };
    }
    const value = type === Event_EventType.DELETE ? undefined : kv.value;
    current.changes.push({ key: Buffer.from(kv.key).toString(), value });
  }
  if (current) yield current;
}

/** A member that never started has no name yet, but a URL. */
function nodeIdOf([url = '']: readonly string[]): string {
  return url.replace(/^unix:\/\//, '').replace(/:\d+$/, '');
}
