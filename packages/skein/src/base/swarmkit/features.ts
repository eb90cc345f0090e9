/**
 * A node announces what it can do as engine plugins of the type `Skein` in its description, which every manager stores
 * unchanged. A dockerd announces nothing, and an earlier release only what it had.
 */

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
  // Managers can measure and prune the node's disk.
  'disks',
  // Managers can connect to the node's tasks, and capture their packets.
  'task-reach',
  // A task resolves the aliases in its label skein.stack.links.
  'links',
  // The node follows a change of the swarm's data path.
  'data-path-change',
  // As a manager, the node expects the leader's heartbeat only twice a second.
  'slow-heartbeat',
  // The node's engine answers managers about its tasks' containers, and tasks get the socket of skein.socket.
  'engine-relay',
  // As the leader, the node keeps a service's registry login away from the images of other registries.
  'bound-logins',
  // The node asks the swarm before it gives a connection a role.
  'grants',
  // The leader can order the node to fetch an image.
  'image-orders',
  // The node runs the proxy of skein.https and the tasks behind it. As the leader, it orders their certificates.
  'https',
  // As a manager, the node keeps the timeline, and sends alarms.
  'timeline',
  // The node checks the owner of a limited task's volumes, and publishes no host name of it on a shared network.
  'grant-limits',
] as const;

/** Features that depend on the host or its configuration. The daemon adds them to the executor's `morePlugins`. */
type Conditional = 'manager' | 'etcd' | 'egress';

export type Feature = (typeof builtIn)[number] | Conditional;

export interface Plugin {
  readonly type: string;
  readonly name: string;
}

/** The part of swarmkit's `Node` that has the plugins. */
interface DescribedNode {
  readonly description?: { readonly engine?: { readonly plugins: readonly Plugin[] } | undefined } | undefined;
}

/** @returns the entry with which a node announces a feature. */
export function featurePlugin(name: Feature): Plugin {
  return { type: pluginType, name };
}

export const builtInFeaturePlugins: readonly Plugin[] = builtIn.map(featurePlugin);

export function hasFeature({ description }: DescribedNode, feature: Feature): boolean {
  return description?.engine?.plugins.some(({ type, name }) => type === pluginType && name === feature) ?? false;
}

/** The name of a managed plugin may lack its tag. */
export const hasPlugin = (plugins: readonly Plugin[], type: string, name: string): boolean =>
  plugins.some((plugin) => plugin.type === type && (plugin.name === name || plugin.name === `${name}:latest`));

export type VolumeScope = 'local' | 'global';

/** Says the scope of a volume plugin, also while that does not work. */
export const scopePlugin = (name: string, scope: VolumeScope): Plugin => ({
  type: pluginType,
  name: `${scope}-volumes-of-${name}`,
});

const defaultsPrefix = 'defaults-of-';

/** Says the release whose defaults the host has. */
export const defaultsPlugin = (release: string): Plugin => ({ type: pluginType, name: defaultsPrefix + release });

/** @returns undefined for dockerd, and for releases before 0.5.0. */
export const announcedDefaults = ({ description }: DescribedNode): string | undefined =>
  description?.engine?.plugins
    .find(({ type, name }) => type === pluginType && name.startsWith(defaultsPrefix))
    ?.name.slice(defaultsPrefix.length);
