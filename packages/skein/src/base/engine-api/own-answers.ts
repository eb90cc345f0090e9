/** Checks the answers of Skein's own routes on which commands act. The daemon may be of an earlier or a later release. */
import * as z from 'zod';
import type { DataPathChange } from './swarm.ts';
import type { ClusterDisks, ClusterPrune } from './system.ts';
import type {
  ClusterVolume,
  ClusterVolumes,
  DrainPlan,
  NodeDrain,
  Rebalancing,
  VolumeAssignment,
  VolumeCheck,
  VolumeMove,
} from './volumes.ts';

const [text, number, object] = [z.string(), z.number(), z.looseObject];
const texts = z.array(text);
/** A list that 0.3.0 does not send. */
const laterTexts = texts.default([]);
/** A later release may know more words. */
const word = <Word extends string>() => z.custom<Word>((value) => typeof value === 'string', 'expected a word');

const node = object({ NodeID: text, Node: text });
const slot = object({ Name: text, ServiceID: text, Slot: number });
const started = object({ ID: text });

const volumes: z.ZodType<ClusterVolumes> = object({
  Volumes: z.array(node.extend({ Name: text, Size: number, Users: texts, State: word<ClusterVolume['State']>() })),
  Warnings: texts,
});
const move: z.ZodType<VolumeMove> = started.extend({
  Volumes: texts,
  LeftBehind: laterTexts,
  From: text,
  To: text,
  ToID: text,
  Phase: word<VolumeMove['Phase']>(),
  Error: text,
  Bytes: number,
  Copied: number,
  Slots: z.array(slot),
});
const assignment: z.ZodType<VolumeAssignment> = node.extend({
  Volumes: texts,
  Slots: z.array(slot),
  Warnings: laterTexts,
});
const check: z.ZodType<VolumeCheck> = object({
  Groups: z.array(object({ Services: texts, Volumes: texts, Constraints: texts })),
  Errors: texts,
  Warnings: texts,
});
const plan: z.ZodType<DrainPlan> = object({
  Moves: z.array(node.extend({ Volumes: texts, Bytes: number })),
  Tasks: z.array(slot),
  Unused: texts,
  Obstacles: texts,
});
const drain: z.ZodType<NodeDrain> = object({ Phase: word<NodeDrain['Phase']>(), Message: text, Moves: texts });
const rebalancing: z.ZodType<Rebalancing> = object({
  Tasks: z.array(slot.extend({ Node: text })),
  Skipped: z.array(object({ Service: text, Reason: text })),
});
const change: z.ZodType<DataPathChange> = started.extend({
  DataPath: text,
  DataPathPort: number,
  Phase: text,
  Awaited: texts,
  Error: text,
});
/** Some file systems claim exabytes, which arrive as a bigint. */
const bytes = z.union([number, z.bigint().transform(Number)]);
const used = { Images: bytes, Containers: bytes, Volumes: bytes, Logs: bytes, BuildCache: bytes };
const disks: z.ZodType<ClusterDisks> = object({
  Nodes: z.array(node.extend({ ...used, Size: bytes, Free: bytes })),
  Failures: texts,
});
const prune: z.ZodType<ClusterPrune> = object({ Nodes: z.array(node), NetworksDeleted: texts, Failures: texts });

const shapes: Readonly<Record<string, z.ZodType>> = {
  'GET /skein/volumes': volumes,
  'POST /skein/volumes/moves': started,
  'GET /skein/volumes/moves/ID': move,
  'POST /skein/volumes/assign': assignment,
  'POST /skein/volumes/check': check,
  'POST /skein/stacks/check': object({ Errors: texts }),
  'GET /skein/nodes/ID/drain': plan,
  'GET /skein/nodes/ID/drain/progress': drain,
  'POST /skein/rebalance': rebalancing,
  'GET /skein/swarm/network': change,
  'POST /skein/swarm/network': started,
  'GET /skein/disks': disks,
  'POST /skein/disks/prune': prune,
};

/** @returns the answer with the members that earlier releases omit, or its first flaw. */
export function checkOwnAnswer(method: string, path: string, answer: unknown): { answer: unknown } | { flaw: string } {
  const shape = shapes[`${method} ${path.replace(/\/(moves|nodes)\/[^/]+/, '/$1/ID')}`] ?? z.unknown();
  const { data, error } = shape.safeParse(answer);
  const [issue] = error?.issues ?? [];
  return issue ? { flaw: `${issue.path.join('.') || 'its body'}: ${issue.message}` } : { answer: data };
}
