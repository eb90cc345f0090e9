/** Compares this version's answers with those of a recording. New members and labels are allowed. */
import assert from 'node:assert/strict';
import type { Host } from './host.ts';
import type { Answers } from './recording.ts';

type Item = Readonly<Record<string, unknown>>;

interface Kept {
  /** The member of the answer that has the items. Otherwise the answer is the list, or the only item. */
  readonly list?: string;
  /** The first one identifies an item. */
  readonly members: readonly [string, ...string[]];
  readonly only?: (item: Item) => boolean;
}

const dataObject: Kept = { members: ['ID', 'CreatedAt', 'Spec'] };
const network = ['Id', 'Name', 'Driver', 'IPAM', 'Labels', 'Attachable', 'Ingress'] as const;
/** Without `EncryptionConfig`, because only the backup has autolock. */
const swarmSpec = ['Name', 'Labels', 'Orchestration', 'Raft', 'Dispatcher', 'CAConfig'].map((name) => `Spec.${name}`);
/** Its other members are defaults, which depend on the release and on the machine. */
const hostConfig = ['NetworkMode', 'PortBindings', 'RestartPolicy', 'Binds', 'Tmpfs'].map(
  (name) => `HostConfig.${name}`,
);

/** A backup keeps these members of the API's answers. Each key is the beginning of a path. */
export const ofSwarm: Readonly<Record<string, Kept>> = {
  '/swarm': { members: ['ID', 'CreatedAt', 'JoinTokens', 'TLSInfo', ...swarmSpec] },
  '/nodes': dataObject,
  '/services': {
    members: ['ID', 'CreatedAt', 'Spec', 'PreviousSpec', 'Endpoint'],
    // An upgrade updates the proxy.
    only: (service) => memberOf(service, 'Spec.Name') !== 'skein-https',
  },
  '/secrets': dataObject,
  '/configs': dataObject,
  '/networks': { members: network, only: ({ Scope }) => Scope === 'swarm' },
  '/skein/grants': { list: 'Grants', members: ['Name', 'Key', 'Role', 'Stacks', 'Networks', 'Logs'] },
  '/skein/https': { list: 'Routes', members: ['Name', 'Port', 'ServiceID', 'Certificate'] },
};

/** A data root also keeps these. */
export const ofHost: Readonly<Record<string, Kept>> = {
  '/networks': { members: network },
  '/volumes': { list: 'Volumes', members: ['Name', 'Driver', 'Labels', 'Mountpoint'] },
  '/images/': { members: ['Id', 'RepoTags', 'RootFS', 'Config'] },
  '/containers/': { members: ['Id', 'Name', 'Created', 'Image', 'Config', 'Mounts', ...hostConfig] },
  '/skein/volumes': { list: 'Volumes', members: ['Name', 'NodeID', 'State'] },
};

const memberOf = (item: unknown, name: string): unknown =>
  name.split('.').reduce((value, part) => (value as Item | undefined)?.[part], item);

/** @returns the items by their first member. Members without a value are left out. */
function select(answer: unknown, { list, members, only = () => true }: Kept): Record<string, Item> {
  const items = [list ? memberOf(answer, list) : answer].flat() as Item[];
  const kept = (item: Item) => members.map((name) => [name, memberOf(item, name)]).filter(([, value]) => value != null);
  return Object.fromEntries(items.filter(only).map((item) => [item[members[0]], Object.fromEntries(kept(item))]));
}

export async function assertSameObjects(host: Host, { api }: Answers, table: typeof ofSwarm): Promise<void> {
  for (const [start, kept] of Object.entries(table))
    for (const path of Object.keys(api).filter((each) => each.startsWith(start))) {
      const [now, recorded] = [await host.get(path), api[path]].map((answer) => ({ [path]: select(answer, kept) }));
      assert.partialDeepStrictEqual(now, recorded);
    }
}
