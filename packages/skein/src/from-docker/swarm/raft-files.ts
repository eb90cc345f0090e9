/** The directory `raft` of a Docker manager: its last snapshot, and the log of later changes. */
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { crc32c } from 'node:zlib';
import { create, type DescMessage, fromBinary, type MessageInitShape, toBinary } from '@bufbuild/protobuf';
import { errorText, SkeinError } from '../../base/index.ts';
import { makeDirectoryDurably, namesIn, writeDurablySync } from '../../base/state/index.ts';
import { open, seal } from './envelope.ts';
import {
  EntrySchema,
  HardStateSchema,
  LogRecord_Type,
  MemberSchema,
  type Snapshot_StoreSchema,
  SnapshotBodySchema,
  SnapshotFileSchema,
  SnapshotMarkSchema,
  SnapshotSchema,
} from './gen/raft_pb.js';
import { encodeLogFile, LogFile } from './log-file.ts';
import { Replay } from './replay.ts';
import type { SwarmMember } from './state.ts';

export const logDirectory = (raft: string): string => join(raft, 'wal-v3-encrypted');
const snapshotDirectory = (raft: string): string => join(raft, 'snap-v3-encrypted');

/** Logs are named by sequence and first index, snapshots by term and index. */
export const fileName = (first: bigint, index: bigint, ending: 'wal' | 'snap'): string =>
  `${[first, index].map((number) => number.toString(16).padStart(16, '0')).join('-')}.${ending}`;

function filesIn(directory: string, ending: 'wal' | 'snap'): { path: string; first: bigint; index: bigint }[] {
  return namesIn(directory)
    .toSorted()
    .flatMap((name) => {
      const [, first, index, found] = /^([0-9a-f]{16})-([0-9a-f]{16})\.(\w+)$/.exec(name) ?? [];
      if (found !== ending) return [];
      return { path: join(directory, name), first: BigInt(`0x${first}`), index: BigInt(`0x${index}`) };
    });
}

/** Runs `read`, and names the file and the remedy in its errors. */
export function readingFile<T>(path: string, read: () => T): T {
  try {
    return read();
  } catch (cause) {
    if (cause instanceof SkeinError) throw cause;
    throw new SkeinError(
      'FailedPrecondition',
      `cannot read ${path}: ${errorText(cause)}. Restart dockerd, which repairs an interrupted write, and try again. ` +
        'If the error stays, restore its directory "swarm" from a backup, or migrate another manager last.',
      { cause },
    );
  }
}

/** @throws SkeinError FailedPrecondition if a file is damaged or missing. */
export function readRaft(raft: string, keys: readonly Uint8Array[]): Replay {
  const replay = new Replay(keys);
  const snapshot = filesIn(snapshotDirectory(raft), 'snap').at(-1);
  if (snapshot) readingFile(snapshot.path, () => restore(replay, snapshot.path, keys));
  let crc: number | undefined;
  const logs = readingFile(logDirectory(raft), () => logsFrom(raft, replay.index));
  for (const path of logs) {
    readingFile(path, () => {
      using file = new LogFile(path, crc);
      const isLast = path === logs.at(-1);
      for (const record of file.records(isLast)) replay.add(record);
      if (isLast) replay.finish();
      crc = file.crc;
    });
  }
  return replay;
}

function restore(replay: Replay, path: string, keys: readonly Uint8Array[]): void {
  const file = fromBinary(SnapshotFileSchema, readFileSync(path));
  if (file.data.length === 0 || file.crc !== crc32c(file.data)) throw new Error('its checksum is wrong');
  const { data, metadata } = fromBinary(SnapshotBodySchema, file.data);
  replay.restore(fromBinary(SnapshotSchema, open(data, keys)), metadata?.index ?? 0n);
}

/** @returns the paths of the files that may have entries after this index. */
function logsFrom(raft: string, index: bigint): string[] {
  const all = filesIn(logDirectory(raft), 'wal');
  const start = all.findLastIndex((file) => file.index <= index);
  if (start < 0) throw new Error(`the file with entry ${index + 1n} is missing`);
  return all.slice(start).map(({ path, first }, place, files) => {
    const expected = (files[0]?.first ?? 0n) + BigInt(place);
    if (first !== expected) throw new Error(`file number ${expected} is missing`);
    return path;
  });
}

export const encode = <S extends DescMessage>(schema: S, content: MessageInitShape<S>): Uint8Array =>
  toBinary(schema, create(schema, content));

export interface RaftContent {
  readonly member: SwarmMember;
  readonly index: bigint;
  readonly store: MessageInitShape<typeof Snapshot_StoreSchema>;
}

/** Writes the files of a sole manager: a snapshot, and a log that points to it and changes nothing. */
export function writeRaft(raft: string, { member, index, store }: RaftContent, key: Uint8Array): void {
  const term = 1n;
  const raftId = (randomBytes(8).readBigUInt64BE() >> 1n) + 1n;
  const own = { raftId, nodeId: member.nodeId, addr: member.address };
  const voters = { ids: [raftId] };
  const plain = encode(SnapshotSchema, { membership: { members: [own] }, store });
  const data = encode(SnapshotBodySchema, { data: seal(plain, key), metadata: { voters, index, term } });
  for (const directory of [snapshotDirectory(raft), logDirectory(raft)]) makeDirectoryDurably(directory);
  const snapshot = encode(SnapshotFileSchema, { crc: crc32c(data), data });
  writeDurablySync(join(snapshotDirectory(raft), fileName(term, index, 'snap')), snapshot);
  // A sole manager elects itself once it has applied an entry (swarmkit raft.go: campaignWhenAble).
  // Without one, dockerd 28 starts no task until its election timeout of 10 to 20 s has passed.
  const empty = { term, index: index + 1n, data: seal(new Uint8Array(), key) };
  const log = encodeLogFile([
    { type: LogRecord_Type.MEMBER, data: encode(MemberSchema, own) },
    { type: LogRecord_Type.SNAPSHOT, data: encode(SnapshotMarkSchema, { index, term, voters }) },
    { type: LogRecord_Type.ENTRY, data: encode(EntrySchema, empty) },
    { type: LogRecord_Type.STATE, data: encode(HardStateSchema, { term, commit: empty.index }) },
  ]);
  writeDurablySync(join(logDirectory(raft), fileName(0n, 0n, 'wal')), log);
}
