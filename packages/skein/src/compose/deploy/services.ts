/** Plans the services of a deployment, and writes them. */

import { CommandError } from '../../base/command-error.ts';
import { EngineError } from '../../base/engine-client/errors.ts';
import { familiarImage } from '../../base/engine-client/images.ts';
import { asList, asNumber, asText, at, type JsonObject } from '../../base/json.ts';
import { credentialHeaders, resolveDigest } from '../../cli/commands/service/image.ts';
import { inside } from '../../cli/commands/service/scalars.ts';
import { imageLabel, serviceSpec } from '../convert/service.ts';
import type { Stack } from '../read/load.ts';
import { labelled, nameOf, networkNames } from '../stack-objects.ts';
import type { BuiltImages } from './build.ts';
import { type Change, changesOf, describe, isJob, modeOf, restartsTasks } from './changes.ts';
import { failing, type Target } from './target.ts';
import type { Versions } from './versions.ts';

/** `replace` removes the service first. `keep` leaves it alone, with the spec that a rollback returns to. */
export type Action = 'create' | 'update' | 'replace' | 'keep';

export interface PlannedService {
  /** In the Compose file. */
  readonly key: string;
  readonly name: string;
  readonly spec: JsonObject;
  readonly existing: JsonObject | undefined;
  readonly changes: readonly Change[];
  readonly headers: Readonly<Record<string, string>>;
  /** Printed when the service is written. */
  readonly warnings: readonly string[];
  /** The manager knows whether the image behind the name is another one. */
  readonly hasLocalImage: boolean;
  action: Action;
}

export interface PlanOptions {
  readonly secrets: Versions;
  readonly configs: Versions;
  readonly built: BuiltImages;
  readonly resolveImage: string;
  readonly withRegistryAuth: boolean;
  readonly isCompose: boolean;
}

/** @returns the services in the order of the file. Each is created or updated, as docker does. */
export async function planServices(target: Target, stack: Stack, options: PlanOptions): Promise<PlannedService[]> {
  const specs = Object.keys(stack.services).map((key) => ({ key, spec: specOf(stack, key, options) }));
  const services = await labelled(target.context, '/services', stack.name);
  const networks = await networkNames(target.context);
  const plan: PlannedService[] = [];
  for (const { key, spec } of specs) {
    const name = asText(spec.Name);
    const existing = services.find((service) => nameOf(service) === name);
    // `stack deploy` has no --force, so unchanged tasks keep running.
    inside(spec, 'TaskTemplate').ForceUpdate = at(existing, 'Spec', 'TaskTemplate', 'ForceUpdate') ?? 0;
    const { stored, ...image } = await prepareImage(target, key, spec, existing, options);
    const compared = structuredClone(spec);
    inside(compared, 'TaskTemplate', 'ContainerSpec').Image = stored;
    const changes = existing ? changesOf(existing.Spec, compared, networks) : [];
    plan.push({ key, name, spec, existing, changes, ...image, action: existing ? 'update' : 'create' });
  }
  return plan;
}

function specOf(stack: Stack, key: string, options: PlanOptions): JsonObject {
  const { secrets = [], configs = [] } = stack.services[key] ?? {};
  try {
    const references = { secrets: options.secrets.references(secrets), configs: options.configs.references(configs) };
    return serviceSpec(stack.name, key, stack, references);
  } catch (error) {
    if (!(error instanceof CommandError) || error instanceof EngineError) throw error;
    throw new CommandError(`service ${key}: ${error.message}`, 1, { cause: error });
  }
}

/**
 * Pins the image to its digest. If the file's image has not changed, the service keeps its current digest.
 * @returns among others, the image as the manager will store it.
 */
async function prepareImage(
  { context }: Target,
  key: string,
  spec: JsonObject,
  existing: JsonObject | undefined,
  { built, resolveImage, withRegistryAuth, isCompose }: PlanOptions,
): Promise<Pick<PlannedService, 'headers' | 'warnings' | 'hasLocalImage'> & { stored: string }> {
  const container = inside(spec, 'TaskTemplate', 'ContainerSpec');
  const image = asText(container.Image);
  const own = built.of(key, image);
  if (own !== undefined) {
    container.Image = own;
    return { headers: {}, warnings: [], hasLocalImage: false, stored: own };
  }
  const headers = withRegistryAuth ? await credentialHeaders(context, image) : {};
  const isSame = at(existing, 'Spec', 'Labels', imageLabel) === image;
  const current = (isSame && asText(at(existing, 'Spec', 'TaskTemplate', 'ContainerSpec', 'Image'))) || image;
  const name = familiarImage(resolveImage === 'always' ? image : current);
  container.Image = name;
  if (resolveImage === 'never' || (resolveImage === 'changed' && isSame))
    return { headers, warnings: [], hasLocalImage: false, stored: name };
  let id = '';
  const warnings = await resolveDigest(context, spec, headers, (local) => {
    id = local;
  });
  if (isCompose && warnings.length > 0 && current.includes('@')) {
    // A registry that is down restarts no task.
    container.Image = current;
    const kept = `image ${name} could not be accessed on a registry: service ${key} keeps its digest`;
    return { headers, warnings: [kept], hasLocalImage: false, stored: current };
  }
  // With its ID in the spec, an image that was loaded again is a visible change.
  if (id && isCompose) container.Image = `${name}@${id}`;
  const hasLocalImage = id !== '' && !isCompose;
  return { headers, warnings, hasLocalImage, stored: hasLocalImage ? name : asText(container.Image) };
}

/** Creates or updates a service. @returns its ID. */
export async function writePlanned(target: Target, service: PlannedService): Promise<string> {
  const { name, spec, existing, headers, action } = service;
  const id = asText(existing?.ID);
  if (action === 'keep') {
    target.say(`Service ${name} is up to date`);
    for (const warning of service.warnings) target.warn(warning);
    return id;
  }
  if (action === 'update') {
    target.say(`Updating service ${name} (id: ${id})`);
    const answer = await failing(`update service ${name}`, target.writeService(id, spec, { headers }));
    for (const warning of [...service.warnings, ...answer]) target.warn(warning);
    return id;
  }
  if (action === 'replace') await target.remove('service', name, id);
  const answer = await target.create('service', name, spec, headers);
  for (const warning of asList(at(answer, 'Warnings'))) target.warn(asText(warning));
  return asText(at(answer, 'ID'));
}

/** Replaces the tasks although their spec is the same. */
export function forceUpdate({ spec }: PlannedService): void {
  const template = inside(spec, 'TaskTemplate');
  template.ForceUpdate = asNumber(template.ForceUpdate) + 1;
}

/** @returns what a deployment would do with a service. */
export function describePlanned(service: PlannedService): string[] {
  const { name, spec, existing, changes, action } = service;
  const noun = `${isJob(spec) ? 'job' : 'service'} ${name}`;
  if (action === 'create') return [`Would create ${noun}`];
  if (action === 'replace') return [`Would remove service ${name}, and create it as a job`];
  const details = changes.map((change) => `  ${describe(change)}`);
  if (modeOf(existing?.Spec) !== modeOf(spec))
    return [`Would fail to update ${noun}: its mode cannot change, so remove it first`, ...details];
  if (action === 'update' && isJob(spec)) return [`Would run ${noun} again`, ...details];
  const isForced =
    at(spec, 'TaskTemplate', 'ForceUpdate') !== (at(existing, 'Spec', 'TaskTemplate', 'ForceUpdate') ?? 0);
  const isPaused = asText(at(existing, 'UpdateStatus', 'State')).endsWith('paused');
  if (isForced || changes.some(restartsTasks)) return [`Would update ${noun} and restart its tasks`, ...details];
  if (isPaused) return [`Would continue the paused update of ${noun}`, ...details];
  const unless = service.hasLocalImage ? ', unless its image was built or loaded again' : '';
  if (changes.length === 0) return [`Would not change ${noun}${unless}`];
  const moves = changes.some(({ path }) => path.startsWith('TaskTemplate.Placement.Constraints'));
  const effect = moves ? 'and move the tasks whose nodes no longer fit' : 'without a restart';
  return [`Would update ${noun} ${effect}${unless}`, ...details];
}
