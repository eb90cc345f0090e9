/**
 * A node announces what it can do as engine plugins of the type `Skein` in its description, which every manager stores
 * unchanged. A dockerd announces nothing.
 */
import { defaultProxyImage } from '../containers/proxy-image.ts';
import { naturalOrder } from '../text/natural-order.ts';

const pluginType = 'Skein';

/** Features that every node of this version has. */
const builtIn = [
  // Overlay networks can get more subnets while containers run.
  'growing-networks',
  // Ports can be published on some addresses or nodes only.
  'scoped-ports',
  // Networks can carry broadcast and multicast between hosts.
  'broadcast',
  // Tasks get images that were built or loaded on a manager from there.
  'shared-images',
  // The daemon knows skein.policy.from. A node announces it only if its kernel can enforce the label.
  'policy',
  // Managers can run commands in the node's tasks.
  'task-exec',
  // Managers can list, move, export and import the node's volumes.
  'volumes',
  // The node's volumes carry their identity, which it checks before each start.
  'volume-identity',
  // The node keeps the files that a task has written beside its empty volume, and lists them.
  'rescues',
  // The anonymous volumes of every service last, whatever its labels say.
  'slot-volumes',
  // Managers can measure and prune the node's disk.
  'disks',
  // Managers can connect to the node's tasks, and capture their packets.
  'task-reach',
  // A task resolves the aliases in its label skein.stack.links.
  'links',
  // The node's engine answers managers about its tasks' containers, and tasks get the socket of skein.socket.
  'engine-relay',
  // The leader can order the node to fetch an image.
  'image-orders',
  // The node runs the proxy of skein.https and the tasks behind it. As the leader, it orders their certificates.
  'https',
  // The node's release has this default image for the proxy.
  defaultProxyImage.tag,
  // The node checks the owner of a limited task's volumes, and publishes no host name of it on a shared network.
  'grant-limits',
  // The networks of the routing mesh and of the proxy can become encrypted while containers run.
  'late-encryption',
  // The node unpacks the files of a project that travel with its deployment.
  'sent-files',
  // The node applies the label skein.options. As the leader, it chooses a node that can.
  'container-options',
  // The host stops its writers of shared storage when it is cut off, and tells the leader whether other hosts answer.
  'fence',
  // As a manager, the node can open a store with Skein's own tables.
  'tables',
] as const;

/** Only nodes of 0.5.0 ask for these. */
const expected = ['data-path-change', 'slow-heartbeat', 'bound-logins', 'grants', 'timeline', 'defaults-of-0.5.0'];

/** Features that depend on the host or its configuration. The daemon adds them to the executor's `morePlugins`. */
type Conditional = 'manager' | 'etcd' | 'egress';

export type Feature = (typeof builtIn)[number] | Conditional;

export interface Plugin {
  readonly type: string;
  readonly name: string;
}

/** The part of swarmkit's `Node` that has the plugins. */
interface DescribedNode {
  readonly description?:
    | {
        readonly hostname?: string;
        readonly engine?: { readonly engineVersion?: string; readonly plugins: readonly Plugin[] } | undefined;
      }
    | undefined;
}

/** @returns the entry with which a node announces a feature. */
export function featurePlugin(name: Feature): Plugin {
  return { type: pluginType, name };
}

export const builtInFeaturePlugins: readonly Plugin[] = [...builtIn, ...expected].map((name) => ({
  type: pluginType,
  name,
}));

export function hasFeature({ description }: DescribedNode, feature: Feature): boolean {
  return description?.engine?.plugins.some(({ type, name }) => type === pluginType && name === feature) ?? false;
}

/** The name of a managed plugin may lack its tag. */
export const runsSkein = ({ description }: DescribedNode): boolean =>
  description?.engine?.plugins.some(({ type }) => type === pluginType) ?? false;

export const hasPlugin = (plugins: readonly Plugin[], type: string, name: string): boolean =>
  plugins.some((plugin) => plugin.type === type && (plugin.name === name || plugin.name === `${name}:latest`));

export type VolumeScope = 'local' | 'global';

/** Says the scope of a volume plugin, also while that does not work. */
export const scopePlugin = (name: string, scope: VolumeScope): Plugin => ({
  type: pluginType,
  name: `${scope}-volumes-of-${name}`,
});

/** The last release. A rolling upgrade begins there. */
export const oldestRelease = '0.5.0';

export const isOutdatedVersion = (version: string): boolean => naturalOrder(version, oldestRelease) < 0;

export const wayToUpgrade = `upgrade all nodes to ${oldestRelease} first, or stop skeind on all of them, and then install this version`;

/** @returns why a node's release of Skein cannot share a swarm with this one. Undefined if it can, and for a dockerd. */
export function releaseProblem({ description }: DescribedNode): string | undefined {
  const { engineVersion = '' } = description?.engine ?? {};
  if (!runsSkein({ description }) || !engineVersion || !isOutdatedVersion(engineVersion)) return undefined;
  return `${description?.hostname} runs Skein ${engineVersion}, and this swarm needs ${oldestRelease} or later: install the current Skein there`;
}
