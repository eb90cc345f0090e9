/** Writes raft logs for tests. The product never imports it. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { crc32c } from 'node:zlib';
import { fromBinary } from '@bufbuild/protobuf';
import { SecretSchema } from '../../base/swarmkit/gen/objects_pb.js';
import { seal } from './envelope.ts';
import {
  Actions_Action_Kind,
  ActionsSchema,
  Entry_Type,
  EntrySchema,
  HardStateSchema,
  type LogRecord,
  LogRecord_Type,
  MemberChange_Kind,
  MemberChangeSchema,
} from './gen/raft_pb.js';
import { encodeLogFile } from './log-file.ts';
import { encode, fileName, logDirectory } from './raft-files.ts';
import type { Replay } from './replay.ts';

export type TestRecord = Pick<LogRecord, 'type' | 'data'>;

export const logKey: Uint8Array = Buffer.alloc(32, 7);

export const secret = (id: string, value: string): Uint8Array =>
  encode(SecretSchema, { id, spec: { data: Buffer.from(value) } });

function entry(type: Entry_Type, index: number, plain: Uint8Array, key = logKey): TestRecord {
  const data = encode(EntrySchema, { type, term: 1n, index: BigInt(index), data: seal(plain, key) });
  return { type: LogRecord_Type.ENTRY, data };
}

const action = (kind: Actions_Action_Kind, value: Uint8Array): Uint8Array =>
  encode(ActionsSchema, { actions: [{ kind, object: { case: 'secret', value } }] });

export const put = (index: number, id: string, value: string, key = logKey): TestRecord =>
  entry(Entry_Type.ACTIONS, index, action(Actions_Action_Kind.UPDATE, secret(id, value)), key);

export const remove = (index: number, id: string): TestRecord =>
  entry(Entry_Type.ACTIONS, index, action(Actions_Action_Kind.REMOVE, secret(id, '')));

/** The member's raft ID is the entry's index. */
export function addMember(index: number, nodeId: string): TestRecord {
  const raftId = BigInt(index);
  return entry(Entry_Type.MEMBER_CHANGE, index, encode(MemberChangeSchema, { raftId, member: { raftId, nodeId } }));
}

export function removeMember(index: number, raftId: number): TestRecord {
  const change = encode(MemberChangeSchema, { kind: MemberChange_Kind.REMOVE, raftId: BigInt(raftId) });
  return entry(Entry_Type.MEMBER_CHANGE, index, change);
}

export const commit = (index: number): TestRecord => ({
  type: LogRecord_Type.STATE,
  data: encode(HardStateSchema, { term: 1n, commit: BigInt(index) }),
});

/** @returns the paths of the files. */
export function writeLog(raft: string, files: Iterable<readonly TestRecord[]>): string[] {
  mkdirSync(logDirectory(raft), { recursive: true });
  const paths: string[] = [];
  let crc = 0;
  for (const records of files) {
    const sequence = BigInt(paths.length);
    const first = records.find(({ type }) => type === LogRecord_Type.ENTRY);
    const index = first && sequence > 0n ? fromBinary(EntrySchema, first.data).index : 0n;
    const path = join(logDirectory(raft), fileName(sequence, index, 'wal'));
    writeFileSync(path, encodeLogFile(records, crc));
    crc = records.reduce((sum, { data }) => crc32c(data, sum), crc);
    paths.push(path);
  }
  return paths;
}

/** @returns the secrets' values by ID. */
export function contents(replay: Replay): Record<string, string> {
  const secrets = replay.objects('secret').map((body) => fromBinary(SecretSchema, body));
  return Object.fromEntries(secrets.map(({ id, spec }) => [id, Buffer.from(spec?.data ?? []).toString()]));
}
