/** etcd's gRPC services, for the product's own client. */
import { create, type DescMethod, type Message } from '@bufbuild/protobuf';
import { Code, ConnectError } from '@connectrpc/connect';
import type {
  MemberAddRequest,
  MemberPromoteRequest,
  MoveLeaderRequest,
  RangeRequest,
  TxnRequest,
  WatchCreateRequest,
} from '../../../packages/skein/src/swarm/replication/gen/rpc_pb.js';
import { currentProcess } from '../platform/process.ts';
import type { EtcdMember } from './member.ts';
import { etcdOf } from './program.ts';

type Fields = Record<string, unknown>;
/** The answer's fields, or the text of an error. */
type Answer = Fields | string;
/** Runs in etcd's process. @returns a function that cancels the call. */
type Handler<Request> = (etcd: EtcdMember, request: Request, answer: (answer: Answer) => void) => unknown;

const headerOf = ({ id, keys }: EtcdMember) => ({ memberId: id, revision: keys.revision });

function until(etcd: EtcdMember, condition: () => boolean, action: () => void): () => void {
  const check = (): void => {
    if (condition() && etcd.listeners.delete(check)) action();
  };
  etcd.listeners.add(check);
  check();
  return () => void etcd.listeners.delete(check);
}

const changeMember =
  (kind: 'promote' | 'remove'): Handler<MemberPromoteRequest> =>
  (etcd, { ID }, answer) => {
    const member = etcd.members.find(({ id }) => id === ID);
    if (!member) return answer('member not found');
    if (kind === 'promote' && (etcd.raft?.matchOf(ID) ?? 0) < 0.9 * (etcd.stored?.log.length ?? 0))
      return answer('can only promote a learner member which is in sync with leader');
    return etcd.submit({ kind, member }, (succeeded) => answer(succeeded ? {} : 'member not found'));
  };

const handlers = {
  Txn: (etcd, request: TxnRequest, answer) =>
    etcd.submit({ kind: 'write', request }, (succeeded) => answer({ succeeded, header: headerOf(etcd) })),
  Range: (etcd, request: RangeRequest, answer) => {
    const read = (): void => answer({ kvs: etcd.keys.range(request), header: headerOf(etcd) });
    return request.serializable ? read() : etcd.submit({ kind: 'read' }, read);
  },
  /** Answers once. The client asks again for the revisions after that. */
  Watch: (etcd, { startRevision }: WatchCreateRequest, answer) =>
    startRevision < etcd.keys.compacted
      ? answer({ compactRevision: etcd.keys.compacted })
      : until(
          etcd,
          () => etcd.keys.revision >= startRevision,
          () => answer({ events: etcd.keys.eventsFrom(startRevision), header: headerOf(etcd) }),
        ),
  Status: (etcd, _, answer) =>
    answer({
      header: headerOf(etcd),
      leader: etcd.raft?.leader,
      raftTerm: BigInt(etcd.stored?.term ?? 0),
      raftIndex: BigInt(etcd.stored?.commit ?? 0),
      raftAppliedIndex: BigInt(etcd.raft?.applied ?? 0),
      isLearner: etcd.isLearner,
    }),
  MemberList: (etcd, _, answer) =>
    answer({
      members: etcd.members.map(({ id, name, isLearner }) => ({
        ID: id,
        peerURLs: [`unix://${name}:2380`],
        isLearner,
      })),
    }),
  MemberAdd: (etcd, { peerURLs: [url = ''], isLearner }: MemberAddRequest, answer) => {
    if (etcd.members.some((member) => member.isLearner)) return answer('too many learner members in cluster');
    const member = { id: etcd.newId(), name: url.slice('unix://'.length, -':2380'.length), isLearner };
    return etcd.submit({ kind: 'add', member }, (succeeded) => answer(succeeded ? {} : 'Peer URLs already exists'));
  },
  MemberPromote: changeMember('promote'),
  MemberRemove: changeMember('remove'),
  MoveLeader: (etcd, { targetID }: MoveLeaderRequest, answer) => {
    if (!etcd.raft?.leads) return answer('not leader');
    etcd.raft.transfer(targetID);
    return until(
      etcd,
      () => etcd.raft?.leader === targetID,
      () => answer({}),
    );
  },
} satisfies Record<string, Handler<never>>;

function call(method: DescMethod, request: Message, signal?: AbortSignal, timeoutMs = 0): Promise<Message> {
  const [client, handler] = [currentProcess(), Reflect.get(handlers, method.name) as Handler<Message> | undefined];
  const etcd = etcdOf.get(client.machine);
  return new Promise((resolve, reject) => {
    const cleanups: unknown[] = [];
    const end = (settle: () => void): void => {
      for (const cleanup of cleanups.splice(0)) if (typeof cleanup === 'function') cleanup();
      settle();
    };
    const fail = (text: string, code: Code) => (): void => end(() => reject(new ConnectError(text, code)));
    if (!etcd || etcd.process.isDead) return void client.after(1, fail('connect ENOENT', Code.Unavailable));
    const canceled = fail('This operation was aborted', Code.Canceled);
    if (signal?.aborted) return canceled();
    const lost = (): void => void client.after(0, fail('read ECONNRESET', Code.Aborted));
    const answer = (result: Answer): void => {
      const deliver = (): void => end(() => resolve(create(method.output, result as Fields)));
      client.after(1, typeof result === 'string' ? fail(`etcdserver: ${result}`, Code.FailedPrecondition) : deliver);
    };
    const serve = (): void => {
      const isLocal = method.name === 'Status' || ('serializable' in request && request.serializable === true);
      if (etcd.isLearner && !isLocal) answer('rpc not supported for learner');
      else if (handler) cleanups.push(handler(etcd, request, answer));
      else answer(`the simulation lacks ${method.name}`);
    };
    signal?.addEventListener('abort', canceled);
    etcd.process.resources.add(lost);
    cleanups.push(
      () => signal?.removeEventListener('abort', canceled),
      () => etcd.process.resources.delete(lost),
      timeoutMs > 0 && client.after(timeoutMs, fail('the operation timed out', Code.DeadlineExceeded)),
      etcd.process.after(client.scheduler.dice.between(0, 2), () =>
        cleanups.push(until(etcd, () => etcd.isServing, serve)),
      ),
    );
  });
}

type WatchInput = AsyncIterable<{ requestUnion: { value: WatchCreateRequest } }>;

async function* watch(method: DescMethod, input: WatchInput, signal: AbortSignal): AsyncIterable<Message> {
  for await (const { requestUnion } of input) {
    for (let request = requestUnion.value; ;) {
      const response: Message & { header?: { revision: bigint } } = await call(method, request, signal);
      yield response;
      request = { ...request, startRevision: (response.header?.revision ?? 0n) + 1n };
    }
  }
}

/** Takes the place of Connect's transport. */
export const createGrpcTransport = () => ({
  unary: async (method: DescMethod, signal: AbortSignal, timeoutMs: number, _header: unknown, input: Fields) => ({
    message: await call(method, create(method.input, input), signal, timeoutMs),
  }),
  stream: async (method: DescMethod, signal: AbortSignal, _timeoutMs: number, _header: unknown, input: WatchInput) => ({
    message: watch(method, input, signal),
  }),
});

/** Takes the place of the product's function, which sends this message over HTTP. */
export async function campaign(_socket: string, _nodeId: string, term: bigint): Promise<void> {
  const client = currentProcess();
  const etcd = etcdOf.get(client.machine);
  await client.later(1, () => {
    if (!etcd?.raft || etcd.process.isDead) throw new Error('connect ENOENT');
    etcd.process.after(0, () => etcd.raft?.campaignNow(Number(term)));
  });
}
