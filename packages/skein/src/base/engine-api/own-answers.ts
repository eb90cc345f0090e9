/** The shapes of the answers of Skein's own routes that commands read. The daemon may be of another release. */
import * as z from 'zod';
import type { HttpsCertificate, HttpsNode, HttpsStatus } from './https.ts';
import type { Grant, SwarmGrants } from './routes.ts';
import type { DataPathChange } from './swarm.ts';
import type { ClusterDisks, ClusterPrune } from './system.ts';
import type { TimelineEntry, TimelineKind } from './timeline.ts';
import type {
  ClusterVolume,
  ClusterVolumes,
  DrainPlan,
  NodeDrain,
  PathCheck,
  RebalanceProgress,
  Rebalancing,
  Vacating,
  VolumeAssignment,
  VolumeCheck,
  VolumeMove,
} from './volumes.ts';

const [text, number, object] = [z.string(), z.number(), z.looseObject];
const texts = z.array(text);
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
  LeftBehind: texts,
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
  Warnings: texts,
});
const check: z.ZodType<VolumeCheck> = object({
  Groups: z.array(object({ Services: texts, Volumes: texts, Constraints: texts })),
  Nodes: z.array(object({ Services: texts, NodeID: text })),
  Ties: z.array(object({ Service: text, Note: text, IsOfImage: z.boolean() })),
  Errors: texts,
  Warnings: texts,
});
const paths: z.ZodType<PathCheck> = object({
  Nodes: z.array(
    object({ Name: text, Services: texts, TakesFiles: z.boolean(), Paths: z.record(text, word<'filled'>()) }),
  ),
});
const plan: z.ZodType<DrainPlan> = object({
  Moves: z.array(node.extend({ Volumes: texts, Bytes: number })),
  Tasks: z.array(slot),
  Unused: texts,
  Obstacles: texts,
});
const drain: z.ZodType<NodeDrain> = object({ Phase: word<NodeDrain['Phase']>(), Message: text, Moves: texts });
const rebalancing: z.ZodType<Rebalancing> = object({
  Tasks: z.array(slot.extend({ Node: text, Pauses: z.boolean() })),
  Skipped: z.array(object({ Service: text, Reason: text })),
});
const rebalanceProgress: z.ZodType<RebalanceProgress> = object({ Left: texts, Error: text });
const vacating: z.ZodType<Vacating> = object({
  Moving: z.array(slot.extend({ Pauses: z.boolean(), Message: text })),
  Staying: z.array(slot.extend({ Reason: text, Ends: z.boolean() })),
  Obstacles: texts,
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
const grants: z.ZodType<SwarmGrants> = object({
  Grants: z.array(
    object({
      Name: text,
      Key: text,
      Role: word<Grant['Role']>(),
      Logs: z.boolean(),
      Stacks: texts,
      Networks: texts,
      Domains: texts.exactOptional(),
      Volumes: texts.exactOptional(),
      Secrets: texts.exactOptional(),
      Configs: texts.exactOptional(),
      Egress: text.exactOptional(),
      Addresses: z.number().exactOptional(),
    }),
  ),
  RevokedNames: texts,
  RevokedKeys: texts,
});

const https: z.ZodType<HttpsStatus> = object({
  Time: text,
  Routes: z.array(
    object({
      ...{ Name: text, Path: text, Port: number, Service: text, ServiceID: text, Stack: text, Problem: text },
      Listening: texts.exactOptional(),
      Certificate: object({
        Source: word<HttpsCertificate['Source']>(),
        State: word<HttpsCertificate['State']>(),
        ...{ Issuer: text, Expires: text, IsOrdering: z.boolean(), NextOrder: text, Error: text, Failed: text },
      }),
    }),
  ),
  Nodes: z.array(object({ Node: text, State: word<HttpsNode['State']>(), Problem: text, TakenPorts: texts })),
  Settings: object({ Authority: text, AuthorityRoot: text, Contact: text, Image: text }),
});

export const timelineEntryShape: z.ZodType<TimelineEntry> = object({
  ...{ Time: text, Last: text, Count: number, Kind: word<TimelineKind>(), Level: word<TimelineEntry['Level']>() },
  ...{ Text: text, Detail: text, Who: text, Services: texts, Nodes: texts, Stack: text },
});

/** Reports have grown with each release. These shapes have their outline, and the members that decide an exit code. */
const rows = z.array(object({}));
const missing = z.array(object({ node: text, reason: text }));
const reports = {
  'POST /skein/doctor': object({
    findings: z.array(
      object({ check: text, severity: text, subject: text, remedy: text, unchecked: texts.optional() }),
    ),
    checks: texts,
    counted: object({ nodes: number }),
  }),
  'POST /skein/trace': object({ state: text, resolution: text, tasks: rows }),
  'GET /skein/flows': object({ seconds: number, flows: rows, missing }),
  'GET /skein/policy': object({ nodes: z.array(object({ hostname: text, state: text })), warnings: texts }),
  'GET /skein/policy/check': object({ decisions: z.array(object({ verdict: text, reason: text })), warnings: texts }),
  'GET /skein/policy/suggest': object({ suggestions: rows, since: text, nodes: texts, missing }),
};

const shapes: Readonly<Record<string, z.ZodType>> = {
  ...reports,
  'GET /skein/builds/ID': object({ Image: text }),
  'POST /skein/services/ID/exec': object({ Id: text }),
  'GET /skein/https': https,
  'GET /skein/timeline': object({ Entries: z.array(timelineEntryShape), Warnings: texts }),
  'GET /skein/volumes': volumes,
  'POST /skein/volumes/moves': started,
  'GET /skein/volumes/moves/ID': move,
  'POST /skein/volumes/assign': assignment,
  'POST /skein/volumes/check': check,
  'POST /skein/volumes/paths': paths,
  'POST /skein/stacks/check': object({ Errors: texts }),
  'GET /skein/nodes/ID/drain': plan,
  'GET /skein/nodes/ID/drain/progress': drain,
  'POST /skein/rebalance': rebalancing,
  'GET /skein/rebalance': rebalanceProgress,
  'GET /skein/nodes/ID/vacate': vacating,
  'POST /skein/nodes/ID/vacate': vacating,
  'GET /skein/swarm/network': change,
  'POST /skein/swarm/network': started,
  'GET /skein/grants': grants,
  'GET /skein/disks': disks,
  'POST /skein/disks/prune': prune,
};

/** @param route a method and a path. */
export const shapeOf = (route: string): z.ZodType =>
  shapes[route.replace(/\/(builds|moves|nodes|services)\/[^/]+/, '/$1/ID')] ?? z.unknown();
