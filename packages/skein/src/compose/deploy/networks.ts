import { CommandError } from '../../base/command-error.ts';
import type { Network, NetworkCreate } from '../../base/engine-api/index.ts';
import { together } from '../../base/engine-client/together.ts';
import { skeinLabels } from '../../base/labels/index.ts';
import { isUserDefined, networkName, networkRequest, usedNetworks } from '../convert/objects.ts';
import { swarmName } from '../convert/scope.ts';
import type { ComposeFile } from '../read/schema.ts';
import { labelled, nameOf } from '../stack-objects.ts';
import { policyChange } from './network-policy.ts';
import { create, failing, ifFound, type Target } from './target.ts';

/** Creates the networks that the stack's services use. */
export async function deployNetworks(target: Target, file: ComposeFile): Promise<void> {
  const { client, stack } = target;
  const { networks } = file;
  const used = usedNetworks(file);
  const external = [...used].filter((key) => networks[key]?.external?.external);
  await together(external, (key) => checkExternal(target, networks[key]?.name ?? key));
  const existing = await labelled(client, '/networks', stack);
  for (const key of used) {
    const name = networkName(stack, key, networks[key]);
    if (networks[key]?.external?.external) continue;
    const wanted = networkRequest(stack, key, networks[key]);
    const network = existing.find((each) => nameOf(each) === name);
    if (network === undefined) await create(target, 'network', wanted);
    else await update(target, network, wanted);
  }
}

async function update({ client, reporter, isDryRun }: Target, network: Network, wanted: NetworkCreate): Promise<void> {
  const broadcasts = (of: NetworkCreate): boolean => of.Labels?.[skeinLabels.broadcast.key] === 'true';
  if (broadcasts(network) !== broadcasts(wanted))
    reporter.warn(`network ${nameOf(network)} keeps its label skein.broadcast: to change it, remove the stack first`);
  const body = policyChange(network, wanted);
  if (body === undefined) return;
  reporter.say(`${isDryRun ? 'Would update' : 'Updating'} the policy of network ${nameOf(network)}`);
  if (isDryRun) return;
  const updated = client.post(`/skein/networks/${network.Id}/labels`, { body });
  const answer = await failing(`update network ${nameOf(network)}`, updated);
  if (policyChange({ Labels: answer.Labels }, wanted))
    reporter.warn(`network ${nameOf(network)} keeps its policy, which only an administrator can change`);
}

/** Checks an external network, except for those that Docker predefines on every node. */
async function checkExternal(target: Target, name: string): Promise<void> {
  if (!isUserDefined(name)) return;
  const network = await ifFound(target.client.get(`/networks/${encodeURIComponent(swarmName(name))}`));
  const declared = `network ${JSON.stringify(name)} is declared as external, but`;
  if (network === undefined)
    throw new CommandError(
      `${declared} could not be found. You need to create a swarm-scoped network before the stack is deployed`,
    );
  const scope = network.Scope ?? '';
  if (scope === 'swarm') return;
  const remedy =
    network.Driver === 'bridge'
      ? `. Remove it, and run: docker network create -d overlay --attachable ${swarmName(name)}`
      : '';
  throw new CommandError(
    `${declared} it is not in the right scope: ${JSON.stringify(scope)} instead of "swarm"${remedy}`,
  );
}
