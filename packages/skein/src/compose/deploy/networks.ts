import { CommandError } from '../../base/command-error.ts';
import { asText, at, type JsonObject } from '../../base/json.ts';
import { isUserDefined, networkName, networkRequest, usedNetworks } from '../convert/objects.ts';
import type { ComposeFile } from '../read/schema.ts';
import { labelled, nameOf } from '../stack-objects.ts';
import { policyChange } from './network-policy.ts';
import { failing, type Target } from './target.ts';

/** Creates the networks that the stack's services use. */
export async function deployNetworks(target: Target, file: ComposeFile): Promise<void> {
  const { context, stack } = target;
  const { networks } = file;
  const used = usedNetworks(file);
  for (const key of used) if (networks[key]?.external?.external) await checkExternal(target, networks[key].name ?? key);
  const existing = await labelled(context, '/networks', stack);
  for (const key of used) {
    const name = networkName(stack, key, networks[key]);
    if (networks[key]?.external?.external) continue;
    const wanted = networkRequest(stack, key, networks[key]);
    const network = existing.find((each) => nameOf(each) === name);
    if (network === undefined) await target.create('network', name, wanted);
    else await update(target, network, wanted);
  }
}

async function update(target: Target, network: JsonObject, wanted: JsonObject): Promise<void> {
  const broadcasts = (of: JsonObject): boolean => at(of, 'Labels', 'skein.broadcast') === 'true';
  if (broadcasts(network) !== broadcasts(wanted))
    target.warn(`network ${nameOf(network)} keeps its label skein.broadcast: to change it, remove the stack first`);
  const body = policyChange(network, wanted);
  if (body === undefined) return;
  target.say(`${target.isDryRun ? 'Would update' : 'Updating'} the policy of network ${nameOf(network)}`);
  if (target.isDryRun) return;
  const updated = target.context.client.json('POST', `/skein/networks/${asText(network.Id)}/labels`, { body });
  await failing(`update network ${nameOf(network)}`, updated);
}

/** Checks an external network, except for those that Docker predefines on every node. */
async function checkExternal(target: Target, name: string): Promise<void> {
  if (!isUserDefined(name)) return;
  const network = await target.find(`/networks/${encodeURIComponent(name)}`);
  const declared = `network ${JSON.stringify(name)} is declared as external, but`;
  if (network === undefined)
    throw new CommandError(
      `${declared} could not be found. You need to create a swarm-scoped network before the stack is deployed`,
    );
  const scope = asText(at(network, 'Scope'));
  if (scope !== 'swarm')
    throw new CommandError(`${declared} it is not in the right scope: ${JSON.stringify(scope)} instead of "swarm"`);
}
