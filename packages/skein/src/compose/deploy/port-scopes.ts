import { CommandError } from '../../base/command-error.ts';
import type { EngineClient, ServiceSpec } from '../../base/engine-api/index.ts';
import { featurePlugin } from '../../base/index.ts';
import { addressLabels, ipv4Labels } from '../convert/ports.ts';
import type { ComposeFile, ComposeService } from '../read/schema.ts';
import { type Change, restartsTasks } from './changes.ts';
import { ifFound } from './target.ts';

/**
 * Releases up to 0.3.0 took `0.0.0.0` for no address. Its label would restart such a service although its file has not
 * changed, so the label waits for the next restart. This removes it from `spec` until then.
 */
export function postponeIpv4Labels(
  service: ComposeService,
  spec: ServiceSpec,
  changes: readonly Change[],
): { changes: readonly Change[]; warnings: string[] } {
  const isAdded = (key: string, { path, before }: Change): boolean => path === `Labels[${key}]` && before === undefined;
  const keys = ipv4Labels(service).filter((key) => changes.some((change) => isAdded(key, change)));
  const others = changes.filter((change) => !keys.some((key) => isAdded(key, change)));
  if (keys.length === 0 || others.some(restartsTasks)) return { changes, warnings: [] };
  const flags = keys.map((key) => `--label-add ${key}=${spec.Labels?.[key]}`).join(' ');
  for (const key of keys) delete spec.Labels?.[key];
  const warning = `service ${spec.Name} keeps its ports for 0.0.0.0 open on IPv6, too, until a deployment restarts it. To restart it now: skein service update ${flags} ${spec.Name}`;
  return { changes: others, warnings: [warning] };
}

/** @returns the keys of each service's labels, without those that a deployment may postpone. */
export function certainLabels({ services }: ComposeFile): Map<string, string[]> {
  return new Map(
    Object.entries(services).map(([name, service]) => {
      const keys = Object.keys({ ...service.deploy?.labels, ...addressLabels(service) });
      return [name, keys.filter((key) => !ipv4Labels(service).includes(key))];
    }),
  );
}

/**
 * A dockerd or an earlier release as the manager would accept the labels `skein.publish.*`, and open their ports everywhere.
 * Any manager may lead when the request arrives.
 * @param labels the keys of each service's labels. @throws CommandError
 */
export async function requirePortScopes(
  client: EngineClient,
  labels: ReadonlyMap<string, readonly string[]>,
): Promise<void> {
  const [name] = [...labels].find(([, keys]) => keys.some((key) => key.startsWith('skein.publish.'))) ?? [];
  if (name === undefined) return;
  const { type, name: feature } = featurePlugin('scoped-ports');
  const hosts = (await client.list('/nodes'))
    .filter((node) => node.ManagerStatus)
    .filter((node) => !node.Description?.Engine?.Plugins?.some(({ Type, Name }) => Type === type && Name === feature))
    .map((node) => node.Description?.Hostname || node.ID);
  // Just after a downgrade, a node's description is still that of the later version.
  if (hosts.length === 0 && !(await ifFound(client.list('/skein/features')))?.includes(feature))
    hosts.push((await client.get('/info')).Name);
  if (hosts.length === 0) return;
  throw new CommandError(
    `service ${name} publishes a port on one address or some nodes only, but the manager${hosts.length > 1 ? 's' : ''} ${hosts.join(', ')} would open it everywhere: ` +
      'run this version of Skein on all managers, or remove the address or the label skein.publish if the port may be public',
  );
}
