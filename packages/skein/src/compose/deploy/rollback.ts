/** Returns the services that the latest deployment changed to their previous specs. */

import { CommandError } from '../../base/command-error.ts';
import type { Service } from '../../base/engine-api/index.ts';
import { awaitHttps } from '../../base/engine-client/https.ts';
import { byName, labelled, nameOf, networkNames } from '../stack-objects.ts';
import { changesOf, deploymentOf, describe, isJob, latestDeployment, ranAgain } from './changes.ts';
import { Failures, shortPatienceMs, type Waiting } from './failures.ts';
import { failing, httpsWatchOf, type Target, updateService } from './target.ts';

export async function rollBackStack(target: Target, waiting: Waiting): Promise<void> {
  const { client, reporter, stack, isDryRun } = target;
  const all = await labelled(client, '/services', stack);
  if (all.length === 0) throw new CommandError(`nothing found in stack: ${stack}`);
  const services = ofLatestDeployment(all.sort(byName)).filter((service) => {
    const reason = whyItStays(service);
    if (reason !== undefined) reporter.say(`Keeping service ${nameOf(service)}: ${reason}`);
    return reason === undefined;
  });
  if (services.length === 0) throw new CommandError(`nothing to roll back in stack: ${stack}`);
  const failures = isDryRun || waiting.detach ? undefined : await Failures.watch(target, waiting, shortPatienceMs);
  const networks = await networkNames(client);
  for (const service of services) {
    const name = nameOf(service);
    reporter.say(`${isDryRun ? 'Would roll back' : 'Rolling back'} service ${name}`);
    for (const change of changesOf(service.Spec, service.PreviousSpec, networks)) reporter.say(`  ${describe(change)}`);
    if (!isDryRun) await failing(`roll back service ${name}`, rollBack(target, service));
  }
  await failures?.waitForAll(services.map(({ ID }) => ID ?? ''));
  if (failures)
    await awaitHttps(
      httpsWatchOf(target, waiting),
      services.map(({ PreviousSpec }) => PreviousSpec),
    );
}

/** Without `--compose`, a deployment writes every service, and numbers none. */
function ofLatestDeployment(services: readonly Service[]): readonly Service[] {
  if (services.every(({ Spec }) => deploymentOf(Spec) === 0)) return services;
  const latest = latestDeployment(services);
  const changed = services.filter(({ Spec }) => deploymentOf(Spec) === latest);
  const lost = changed.filter(
    ({ Spec, PreviousSpec }) => !isJob(Spec) && !ranAgain(Spec) && deploymentOf(PreviousSpec) === latest,
  );
  if (lost.length === 0) return changed;
  throw new CommandError(
    `${lost.map(nameOf).join(', ')} changed after the latest deployment, and a service keeps only one previous spec: deploy the earlier files instead`,
  );
}

function whyItStays(service: Service): string | undefined {
  // An earlier migration rarely undoes a later one, and may fail on its data.
  if (isJob(service.Spec)) return 'jobs are not rolled back';
  if (ranAgain(service.Spec)) return 'it has run again since, which replaced its previous spec';
  if (service.UpdateStatus?.State?.startsWith('rollback')) return 'it was rolled back already';
  if (!service.PreviousSpec) return 'it has no previous spec';
  // Without `--compose`, equal specs may stand for two images that were loaded under one name.
  const isSame =
    deploymentOf(service.Spec) > 0 && changesOf(service.Spec, service.PreviousSpec, new Map()).length === 0;
  return isSame ? 'its previous spec is the same' : undefined;
}

async function rollBack(target: Target, service: Service): Promise<void> {
  const warnings = await updateService(target, service, service.Spec ?? {}, { query: { rollback: 'previous' } });
  for (const warning of warnings) target.reporter.warn(warning);
}
