/** `stack rollback`: returns the services that the latest deployment changed to their previous specs. */

import { CommandError } from '../../base/command-error.ts';
import { asObject, asText, at, type JsonObject } from '../../base/json.ts';
import { naturalOrder } from '../../base/natural-order.ts';
import type { Context } from '../../cli/command/command.ts';
import type { Flags } from '../../cli/command/flags.ts';
import { labelled, nameOf, networkNames } from '../stack-objects.ts';
import { changesOf, deploymentOf, describe, isJob, latestDeployment } from './changes.ts';
import { Failures, shortPatienceMs } from './failures.ts';
import { failing, Target } from './target.ts';
import { waitForAll } from './wait.ts';

export async function rollBackStack(context: Context, flags: Flags, stack: string): Promise<void> {
  const target = new Target(context, stack, flags.on('dry-run'));
  const all = await labelled(context, '/services', stack);
  if (all.length === 0) throw new CommandError(`nothing found in stack: ${stack}`);
  all.sort((left, right) => naturalOrder(nameOf(left), nameOf(right)));
  const services = ofLatestDeployment(all).filter((service) => {
    const reason = whyItStays(service);
    if (reason !== undefined) target.say(`Keeping service ${nameOf(service)}: ${reason}`);
    return reason === undefined;
  });
  if (services.length === 0) throw new CommandError(`nothing to roll back in stack: ${stack}`);
  const waits = !target.isDryRun && !flags.on('detach');
  const failures = waits ? await Failures.watch(target, flags, shortPatienceMs) : undefined;
  const networks = await networkNames(context);
  for (const service of services) {
    const name = nameOf(service);
    target.say(`${target.isDryRun ? 'Would roll back' : 'Rolling back'} service ${name}`);
    for (const change of changesOf(service.Spec, service.PreviousSpec, networks)) target.say(`  ${describe(change)}`);
    if (!target.isDryRun) await failing(`roll back service ${name}`, rollBack(target, service));
  }
  const ids = services.map(({ ID }) => asText(ID));
  if (failures) await waitForAll(context, ids, failures, flags.on('quiet'));
}

/** Without `--compose`, a deployment writes every service, and numbers none. */
function ofLatestDeployment(services: readonly JsonObject[]): readonly JsonObject[] {
  if (services.every(({ Spec }) => deploymentOf(Spec) === 0)) return services;
  const latest = latestDeployment(services);
  const changed = services.filter(({ Spec }) => deploymentOf(Spec) === latest);
  const lost = changed.filter(({ Spec, PreviousSpec }) => !isJob(Spec) && deploymentOf(PreviousSpec) === latest);
  if (lost.length === 0) return changed;
  throw new CommandError(
    `${lost.map(nameOf).join(', ')} changed after the latest deployment, and a service keeps only one previous spec: deploy the earlier files instead`,
  );
}

function whyItStays(service: JsonObject): string | undefined {
  // An earlier migration rarely undoes a later one, and may fail on its data.
  if (isJob(service.Spec)) return 'jobs are not rolled back';
  if (asText(at(service, 'UpdateStatus', 'State')).startsWith('rollback')) return 'it was rolled back already';
  if (!service.PreviousSpec) return 'it has no previous spec';
  // Without `--compose`, equal specs may stand for two images that were loaded under one name.
  const isSame =
    deploymentOf(service.Spec) > 0 && changesOf(service.Spec, service.PreviousSpec, new Map()).length === 0;
  return isSame ? 'its previous spec is the same' : undefined;
}

async function rollBack(target: Target, { ID, Spec }: JsonObject): Promise<void> {
  const warnings = await target.writeService(asText(ID), asObject(Spec), { query: { rollback: 'previous' } });
  for (const warning of warnings) target.warn(warning);
}
