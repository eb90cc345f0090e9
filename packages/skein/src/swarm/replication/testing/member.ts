/**
 * For tests: one manager as a process of its own, so that it can be killed and frozen. Its store contains lists: a client appends
 * a word, or reads a list. Usage: member.ts DIRECTORY NODE_ID ELECTION_MS [INVITATION]
 */
import { rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { clone, create } from '@bufbuild/protobuf';
import { createLogger, errorText } from '../../../base/index.ts';
import { NetworkSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { DataKeys } from '../../keys/index.ts';
import { type Invitation, openReplication, type Replication } from '../index.ts';
import { SocketNetwork } from './socket-network.ts';

/** A line from a client. The answer is a line with `result` or `error`. */
export type MemberRequest =
  | { readonly ask: 'append'; readonly list: string; readonly word: string }
  | { readonly ask: 'read'; readonly list: string }
  | { readonly ask: 'state' }
  | { readonly ask: 'add'; readonly nodeId: string };

export interface MemberState {
  readonly state: Replication['state'];
  readonly leaderId: string | undefined;
  readonly version: string;
  /** How often the state or the leader has changed. */
  readonly changes: number;
}

const [, , directory = '', nodeId = '', electionMs, invitation] = process.argv;
const replication = await openReplication({
  directory: join(directory, nodeId),
  nodeId,
  electionMs: Number(electionMs),
  network: new SocketNetwork(directory, nodeId),
  sealer: new DataKeys([new Uint8Array(32)]),
  logger: createLogger(process.env.SKEIN_TEST_LOG ?? 'fatal').child({ node: nodeId }),
  ...(invitation && { begin: { kind: 'join', invitation: JSON.parse(invitation) as Invitation } }),
});
const leadership = () => `${replication.state} ${replication.leaderId}`;
let [known, changes] = [leadership(), 0];
replication.watch(() => {
  if (leadership() !== known) [known, changes] = [leadership(), changes + 1];
});
const socket = join(directory, `${nodeId}.client`);
rmSync(socket, { force: true });
createServer((client) => {
  client.on('error', () => {});
  const lines = createInterface({ input: client });
  lines.on('error', () => client.destroy());
  lines.on('line', (line) => {
    respond(line, (response) => client.write(`${JSON.stringify(response)}\n`)).catch(() => client.destroy());
  });
}).listen(socket);

async function respond(line: string, send: (response: { result?: unknown; error?: string }) => void): Promise<void> {
  try {
    send({ result: await answer(JSON.parse(line) as MemberRequest) });
  } catch (error) {
    send({ error: errorText(error) });
  }
}

async function answer(request: MemberRequest): Promise<unknown> {
  const { store } = replication;
  if (request.ask === 'state')
    return { state: replication.state, leaderId: replication.leaderId, version: String(store.version), changes };
  if (request.ask === 'add') return await replication.add(request.nodeId, AbortSignal.timeout(20_000));
  if (request.ask === 'append') {
    append(request.list, request.word);
    await store.settled();
    return null;
  }
  await replication.current(AbortSignal.timeout(30_000));
  const since = store.losses;
  const words = store.view((tx) => tx.get('network', request.list))?.spec?.annotations?.labels.words ?? '';
  await store.settled(since);
  return words;
}

function append(list: string, word: string): void {
  replication.store.update((tx) => {
    const stored = tx.get('network', list);
    const network = stored
      ? clone(NetworkSchema, stored)
      : create(NetworkSchema, { id: list, spec: { annotations: { name: list, labels: { words: '' } } } });
    const labels = network.spec?.annotations?.labels ?? {};
    labels.words = `${labels.words} ${word}`.trim();
    if (stored) tx.update('network', network);
    else tx.create('network', network);
  });
}
