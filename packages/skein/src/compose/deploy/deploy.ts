/** `stack deploy`: builds a stack's images, and creates or updates its networks, secrets, configs and services. */

import { CommandError } from '../../base/command-error.ts';
import { asText, at } from '../../base/json.ts';
import type { Context } from '../../cli/command/command.ts';
import type { Flags } from '../../cli/command/flags.ts';
import { loadOptions } from '../../cli/commands/stack/flags.ts';
import { checkServices } from '../convert/check.ts';
import { scoped } from '../convert/scope.ts';
import { loadStack, type Stack } from '../read/load.ts';
import { checkedName, labelled, nameOf } from '../stack-objects.ts';
import { BuiltImages } from './build.ts';
import { Failures, longPatienceMs, shortPatienceMs } from './failures.ts';
import { keepUnchanged } from './needed.ts';
import { deployNetworks } from './networks.ts';
import { OrderedDeployment } from './order.ts';
import { requirePortScopes } from './port-scopes.ts';
import { describePlanned, type PlannedService, planServices, writePlanned } from './services.ts';
import { Target } from './target.ts';
import { Versions } from './versions.ts';
import { waitForAll } from './wait.ts';

/** Reads the Compose files and deploys them. @param name by default the project's. @throws CommandError in docker's words. */
export async function deployStack(context: Context, flags: Flags, name: string | undefined): Promise<void> {
  const stack = await loadStack(context, flags.list('compose-file'), { ...loadOptions(flags), stack: name });
  const [isCompose, isDryRun] = [flags.on('compose'), flags.on('dry-run')];
  const target = new Target(context, checkedName(stack.name), isDryRun);
  const resolveImage = flags.text('resolve-image');
  if (!['always', 'changed', 'never'].includes(resolveImage))
    throw new CommandError(`Invalid option ${resolveImage} for flag --resolve-image`);
  if (flags.changed('wait-timeout') && flags.on('detach') && !isCompose)
    throw new CommandError('--wait-timeout has no effect, because this deployment does not wait: add --detach=false');
  if (!flags.changed('detach') && !isCompose && !isDryRun)
    context.err.write(
      'Since --detach=false was not specified, tasks will be created in the background.\n' +
        'In a future release, --detach=false will become the default.\n',
    );
  await checkManager(context);
  await requirePortScopes(context, stack);
  // An invalid service or a failed build leaves the stack as it is.
  checkServices(stack);
  const built = await BuiltImages.build(context, stack, { isQuiet: flags.on('quiet'), isDryRun });
  await deployNetworks(target, stack);
  const [secrets, configs] = [new Versions(target, 'secret', stack), new Versions(target, 'config', stack)];
  await secrets.deploy();
  await configs.deploy();
  const withRegistryAuth = flags.on('with-registry-auth');
  const plan = await planServices(target, stack, {
    secrets,
    configs,
    built,
    resolveImage,
    withRegistryAuth,
    isCompose,
  });
  if (isCompose) await keepUnchanged(target, stack, plan);
  // Only now, so that a missing network or secret removes nothing. New services may need the ports of the old ones.
  if (flags.on('prune')) await prune(target, stack);
  if (isDryRun) {
    for (const line of plan.flatMap(describePlanned)) target.say(line);
    return;
  }
  await (isCompose ? deployInOrder(target, flags, stack, plan) : deployAtOnce(target, flags, plan));
  await secrets.removeUnused();
  await configs.removeUnused();
}

/** A worker's error for the first network would not explain the problem. */
async function checkManager(context: Context): Promise<void> {
  if (at(await context.client.json('GET', '/info'), 'Swarm', 'ControlAvailable') === true) return;
  throw new CommandError(
    'this node is not a swarm manager. Use "docker swarm init" or "docker swarm join" to connect this node to swarm and try again',
  );
}

/** Removes services that the files no longer define. */
async function prune(target: Target, { name, services, inactive }: Stack): Promise<void> {
  const kept = new Set([...Object.keys(services), ...inactive].map((key) => scoped(name, key)));
  for (const service of await labelled(target.context, '/services', name))
    if (!kept.has(nameOf(service))) await target.remove('service', nameOf(service), asText(service.ID));
}

async function deployAtOnce(target: Target, flags: Flags, plan: readonly PlannedService[]): Promise<void> {
  const failures = flags.on('detach') ? undefined : await Failures.watch(target, flags, longPatienceMs);
  const ids: string[] = [];
  for (const service of plan) ids.push(await writePlanned(target, service));
  if (failures) await waitForAll(target.context, ids, failures, flags.on('quiet'));
}

async function deployInOrder(
  target: Target,
  flags: Flags,
  stack: Stack,
  plan: readonly PlannedService[],
): Promise<void> {
  await new OrderedDeployment(target, stack, plan, {
    failures: () => Failures.watch(target, flags, shortPatienceMs),
    isDetached: flags.changed('detach') && flags.on('detach'),
    isQuiet: flags.on('quiet'),
  }).run();
}
