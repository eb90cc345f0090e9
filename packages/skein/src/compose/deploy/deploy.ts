/** Builds a stack's images, and creates or updates its networks, secrets, configs and services. */

import { CommandError } from '../../base/command-error.ts';
import { releaseHas } from '../../base/defaults.ts';
import { awaitHttps, mentionHttps } from '../../base/engine-client/https.ts';
import { serviceWarningLines } from '../../base/labels/index.ts';
import { checkServices, refuseMistakes } from '../convert/check.ts';
import { serviceName } from '../convert/scope.ts';
import type { Stack } from '../read/load.ts';
import { labelled, nameOf } from '../stack-objects.ts';
import { BuiltImages, withoutBuildSecrets } from './build.ts';
import { withChosenBuilds } from './build-choice.ts';
import { checkWithManager } from './check.ts';
import { Failures, longPatienceMs, type Waiting } from './failures.ts';
import { objectWarningLines } from './label-warnings.ts';
import { keepUnchanged } from './needed.ts';
import { deployNetworks } from './networks.ts';
import { OrderedDeployment } from './order.ts';
import { certainLabels, requirePortScopes } from './port-scopes.ts';
import { describePlanned, type ImageOptions, type PlannedService, planServices, writePlanned } from './services.ts';
import { httpsWatchOf, remove, type Target } from './target.ts';
import { Versions } from './versions.ts';
import { noteTies, withLastingData } from './volumes.ts';
import { type WriterOptions, withDeclaredWriters } from './writers.ts';

export interface DeployOptions extends ImageOptions, Waiting, WriterOptions {
  /** Builds also the images that exist. */
  readonly build: boolean;
}

/** Brings the swarm to the state that the stack describes. @throws CommandError in docker's words. */
export async function deployStack(target: Target, written: Stack, options: DeployOptions): Promise<void> {
  const info = await target.client.get('/info');
  // A worker's error for the first network would not explain the problem.
  if (!info.Swarm?.ControlAvailable)
    throw new CommandError(
      'this node is not a swarm manager. Use "docker swarm init" or "docker swarm join" to connect this node to swarm and try again',
    );
  await requirePortScopes(target.client, certainLabels(written));
  // An invalid service or a failed build leaves the stack as it is.
  checkServices(written);
  if (written.mistakes.length > 0 && (await labelled(target.client, '/services', written.name)).length === 0)
    refuseMistakes(written);
  for (const mistake of written.mistakes) target.reporter.warn(`WARNING: ${mistake}`);
  const checksFirst = options.compose || target.isDryRun;
  if (checksFirst) await checkWithManager(target.client, withoutBuildSecrets(written), options);
  const declared = await withDeclaredWriters(target, written, options);
  const stack = options.compose ? await withLastingData(target, declared, options) : declared;
  const prefersReleased = releaseHas(info.Defaults?.Swarm ?? '', 'released-images');
  const chosen = await withChosenBuilds(target, stack, { ...options, prefersReleased });
  const built = await BuiltImages.build(target, chosen, options.credentials);
  await deployNetworks(target, stack);
  const [secrets, configs] = [
    new Versions(target, 'secret', withoutBuildSecrets(stack)),
    new Versions(target, 'config', stack),
  ];
  await secrets.deploy(options.compose);
  await configs.deploy(options.compose);
  const plan = await planServices(target, chosen, { ...options, secrets, configs, built });
  await requirePortScopes(target.client, new Map(plan.map(({ key, spec }) => [key, Object.keys(spec.Labels ?? {})])));
  // The manager warns only of the services that are written. Without the check, it may still refuse a label.
  const ofServices = checksFirst ? plan.flatMap(({ spec }) => serviceWarningLines(spec)) : [];
  for (const line of [...objectWarningLines(stack), ...ofServices]) target.reporter.warn(line);
  if (options.compose) await keepUnchanged(target, stack, plan);
  // Only now, so that a missing network or secret removes nothing. New services may need the ports of the old ones.
  if (options.prune) await prune(target, stack);
  if (target.isDryRun) {
    for (const line of plan.flatMap(describePlanned)) target.reporter.say(line);
    if (options.compose) await noteTies(target, plan);
    return;
  }
  if (options.compose) await new OrderedDeployment(target, stack, plan, options).run();
  else await deployAtOnce(target, plan, options);
  await secrets.removeUnused();
  await configs.removeUnused();
  if (options.compose) await noteTies(target, plan);
  await (options.detach ? mentionHttps : awaitHttps)(
    httpsWatchOf(target, options),
    plan.map(({ spec }) => spec),
  );
}

async function prune(target: Target, { name, services, inactive }: Stack): Promise<void> {
  const kept = new Set([...Object.keys(services), ...inactive].map((key) => serviceName(name, key)));
  for (const service of await labelled(target.client, '/services', name))
    if (!kept.has(nameOf(service))) await remove(target, 'service', nameOf(service), service.ID ?? '');
}

async function deployAtOnce(target: Target, plan: readonly PlannedService[], waiting: Waiting): Promise<void> {
  const failures = waiting.detach ? undefined : await Failures.watch(target, waiting, longPatienceMs, plan);
  const ids: string[] = [];
  for (const service of plan) ids.push(await writePlanned(target, service));
  await failures?.waitForAll(ids);
}
