import { CommandError } from '../../base/command-error.ts';
import { EngineError } from '../../base/engine-client/errors.ts';
import { featurePlugin } from '../../base/index.ts';
import { asList, asText, at, type Json } from '../../base/json.ts';
import type { Context } from '../../cli/command/command.ts';
import { addressLabels } from '../convert/ports.ts';
import type { ComposeFile } from '../read/schema.ts';

/**
 * A dockerd or an earlier release as the manager would accept the labels `skein.publish.*`, and open their ports everywhere.
 * Any manager may lead when the request arrives. @throws CommandError
 */
export async function requirePortScopes({ client }: Context, { services }: ComposeFile): Promise<void> {
  const [name] =
    Object.entries(services).find(([, service]) =>
      Object.keys({ ...service.deploy?.labels, ...addressLabels(service) }).some((key) =>
        key.startsWith('skein.publish.'),
      ),
    ) ?? [];
  if (name === undefined) return;
  const managers = asList(await client.json('GET', '/nodes')).filter((node) => at(node, 'ManagerStatus'));
  const hosts = managers
    .filter((node) => !hasScopedPorts(node))
    .map((node) => asText(at(node, 'Description', 'Hostname')) || asText(at(node, 'ID')));
  if (hosts.length === 0 && !(await answersWithScopedPorts(client)))
    hosts.push(asText(at(await client.json('GET', '/info'), 'Name')));
  if (hosts.length === 0) return;
  throw new CommandError(
    `service ${name} publishes a port on one address or some nodes only, but the manager${hosts.length > 1 ? 's' : ''} ${hosts.join(', ')} would open it everywhere: ` +
      'run this version of Skein on all managers, or remove the address or the label skein.publish if the port may be public',
  );
}

/** Just after a downgrade, a node's description is still that of the later version. */
async function answersWithScopedPorts(client: Context['client']): Promise<boolean> {
  try {
    return asList(await client.json('GET', '/skein/features')).includes(featurePlugin('scoped-ports').name);
  } catch (error) {
    if (error instanceof EngineError && error.status === 404) return false;
    throw error;
  }
}

function hasScopedPorts(node: Json): boolean {
  const { type, name } = featurePlugin('scoped-ports');
  const plugins = asList(at(node, 'Description', 'Engine', 'Plugins'));
  return plugins.some((plugin) => at(plugin, 'Type') === type && at(plugin, 'Name') === name);
}
