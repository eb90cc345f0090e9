import { CommandError } from '../../base/command-error.ts';
import type { EngineClient } from '../../base/engine-api/index.ts';
import { featurePlugin } from '../../base/index.ts';
import { addressLabels } from '../convert/ports.ts';
import type { ComposeFile, ComposeService } from '../read/schema.ts';
import { ifFound } from './target.ts';

const hasScopes = (service: ComposeService): boolean =>
  Object.keys({ ...service.deploy?.labels, ...addressLabels(service) }).some((key) => key.startsWith('skein.publish.'));

/**
 * A dockerd as the manager would accept the labels `skein.publish.*`, and open their ports everywhere.
 * Any manager may lead when the request arrives.
 * @throws CommandError
 */
export async function requirePortScopes(client: EngineClient, { services }: ComposeFile): Promise<void> {
  const [name] = Object.entries(services).find(([, service]) => hasScopes(service)) ?? [];
  if (name === undefined) return;
  const { type, name: feature } = featurePlugin('scoped-ports');
  const hosts = (await client.list('/nodes'))
    .filter((node) => node.ManagerStatus)
    .filter((node) => !node.Description?.Engine?.Plugins?.some(({ Type, Name }) => Type === type && Name === feature))
    .map((node) => node.Description?.Hostname || node.ID);
  // Just after `skein migrate --undo`, a node's description is still that of Skein.
  if (hosts.length === 0 && !(await ifFound(client.list('/skein/features')))?.includes(feature))
    hosts.push((await client.get('/info')).Name);
  if (hosts.length === 0) return;
  throw new CommandError(
    `service ${name} publishes a port on one address or some nodes only, but the manager${hosts.length > 1 ? 's' : ''} ${hosts.join(', ')} would open it everywhere: ` +
      'run this version of Skein on all managers, or remove the address or the label skein.publish if the port may be public',
  );
}
