/** Returns the services that the latest deployment changed to their previous specs. */

import { CommandError } from '../../base/command-error.ts';
import type { Service } from '../../base/engine-api/index.ts';
import { Failures, type Waiting } from '../../base/engine-client/failures.ts';
import { awaitHttps } from '../../base/engine-client/https.ts';
import { OwnChange } from '../../base/engine-client/own-change.ts';
import { setbackOf } from '../../base/engine-client/progress.ts';
import { byName, labelled, nameOf, networkNames } from '../stack-objects.ts';
import { changesOf, deploymentOf, describe, isJob, ofLatestNumber, ranAgain } from './changes.ts';
import { failing, httpsWatchOf, type Target, updateService } from './target.ts';

export async function rollBackStack(target: Target, waiting: Waiting): Promise<void> {
  const { client, reporter, stack, isDryRun } = target;
  const all = await labelled(client, '/services', stack, [], { history: true });
  if (all.length === 0) throw new CommandError(`nothing found in stack: ${stack}`);
  const latest = ofLatestDeployment(all.sort(byName));
  const services = latest.filter((service) => {
    const reason = whyItStays(service);
    if (reason !== undefined) reporter.say(`Keeping service ${nameOf(service)}: ${reason}`);
    return reason === undefined;
  });
  // The manager has begun what the user asks for, so the command only waits.
  const returning = latest.filter((service) => setbackOf(service).rollbackCause);
  if (services.length + returning.length === 0) throw new CommandError(`nothing to roll back in stack: ${stack}`);
  const changes = new Map(
    returning.map((stored) => [nameOf(stored), new OwnChange(stored.ID ?? '', { kind: 'none', stored })]),
  );
  const networks = await networkNames(client);
  for (const service of services) {
    const name = nameOf(service);
    reporter.say(`${isDryRun ? 'Would roll back' : 'Rolling back'} service ${name}`);
    for (const change of changesOf(service.Spec, service.PreviousSpec, networks)) reporter.say(`  ${describe(change)}`);
    if (!isDryRun) changes.set(name, await failing(`roll back service ${name}`, rollBack(target, service)));
  }
  if (isDryRun || waiting.detach) return;
  await waitForAll(target, changes, waiting);
  const specs = [...services.map(({ PreviousSpec }) => PreviousSpec), ...returning.map(({ Spec }) => Spec)];
  await awaitHttps(httpsWatchOf(target, waiting), specs);
}

/** @param changes by the service's name. @throws CommandError that names those that failed. */
async function waitForAll(
  { client, reporter, signal }: Target,
  changes: ReadonlyMap<string, OwnChange>,
  { timeoutMs }: Waiting,
): Promise<void> {
  const failures = new Failures({ client, warn: (text) => reporter.warn(text), timeoutMs });
  const errors: string[] = [];
  for (const [name, change] of changes)
    await reporter.follow(name, change, failures).catch((error: unknown) => {
      if (!(error instanceof CommandError) || signal.aborted) throw error;
      errors.push(`${name}: ${error.message}`);
    });
  if (errors.length > 0) throw new CommandError(errors.join('\n'));
}

export function ofLatestDeployment(services: readonly Service[]): readonly Service[] {
  if (services.every(({ Spec }) => deploymentOf(Spec) === 0)) return changedTogether(services);
  const changed = ofLatestNumber(services);
  const lost = changed.filter(
    ({ Spec, PreviousSpec }) => !isJob(Spec) && !ranAgain(Spec) && deploymentOf(PreviousSpec) === deploymentOf(Spec),
  );
  if (lost.length === 0) return changed;
  throw new CommandError(
    `${lost.map(nameOf).join(', ')} changed after the latest deployment, and a service keeps only one previous spec: deploy the earlier files instead`,
  );
}

/** With Docker's rules, a deployment writes every service. Those that one has changed have been repeated equally often since. */
function changedTogether(services: readonly Service[]): readonly Service[] {
  const timeOf = ({ SpecHistory, CreatedAt }: Service): number => Date.parse(SpecHistory?.ChangedAt ?? CreatedAt ?? '');
  const repeatsOf = (service: Service | undefined): number => service?.SpecHistory?.Repeats ?? 0;
  const latest = services.toSorted((left, right) => timeOf(left) - timeOf(right)).at(-1);
  return services.filter((service) => repeatsOf(service) === repeatsOf(latest));
}

function whyItStays(service: Service): string | undefined {
  // An earlier migration rarely undoes a later one, and may fail on its data.
  if (isJob(service.Spec)) return 'jobs are not rolled back';
  if (ranAgain(service.Spec)) return 'it has run again since, which replaced its previous spec';
  if (service.UpdateStatus?.State?.startsWith('rollback') || service.SpecHistory?.IsRolledBack)
    return 'it was rolled back already';
  if (!service.PreviousSpec) return 'it has no previous spec';
  // Under Docker's rules, equal specs may stand for two images that were loaded under one name.
  const isSame =
    deploymentOf(service.Spec) > 0 && changesOf(service.Spec, service.PreviousSpec, new Map()).length === 0;
  return isSame ? 'its previous spec is the same' : undefined;
}

async function rollBack(target: Target, service: Service): Promise<OwnChange> {
  const { warnings, change } = await updateService(target, service, service.Spec ?? {}, { kind: 'rollback' });
  for (const warning of warnings) target.reporter.warn(warning);
  return change;
}
