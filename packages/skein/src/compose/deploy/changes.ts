/** Compares service specs as the manager does: a default equals its absence, and some lists have no order. */
import { asList, asNumber, asObject, asText, at, type Json, type JsonObject } from '../../base/json.ts';

/** Label with the number of the deployment that last wrote the service. */
export const deploymentLabel = 'skein.stack.deployment';

export interface Change {
  /** Such as `TaskTemplate.ContainerSpec.Env[PORT]`. */
  readonly path: string;
  readonly before: string | undefined;
  readonly after: string | undefined;
}

/** Values that the daemon adds or leaves out, by the name of their field. */
const defaults: Readonly<Record<string, readonly string[]>> = {
  Runtime: ['container'],
  Isolation: ['default'],
  Consistency: ['default'],
  Propagation: ['rprivate'],
  Type: ['bind'],
  Protocol: ['tcp'],
  PublishMode: ['ingress'],
  Mode: ['vip'],
  FailureAction: ['pause'],
  Order: ['stop-first'],
};
/** Zero and false mean the same as absence, except here. */
const significantZero =
  /\.(?:Init|StopGracePeriod|RestartPolicy\.(?:Delay|Window)|Replicas|MaxConcurrent|TotalCompletions|Parallelism|SwapBytes|MemorySwappiness|Ulimits\[.*\]\.(?:Soft|Hard))$/;
/** Maps of the user's, in which even an empty value counts. */
const userMaps = new Set(['Labels', 'Sysctls', 'Options', 'DriverOpts']);
/** Names stand for the IDs. The platforms follow from the image. */
const skipped = new Set(['SecretID', 'ConfigID', 'Platforms']);
/** Lists without an order → the key of an item. */
const itemKeys: Readonly<Record<string, (item: Json) => string>> = {
  Env: (item) => asText(item).split('=', 1)[0] ?? '',
  Mounts: (item) => asText(at(item, 'Target')),
  Secrets: (item) => asText(at(item, 'File', 'Name')),
  Configs: (item) => asText(at(item, 'File', 'Name')),
  Ulimits: (item) => asText(at(item, 'Name')),
  CapabilityAdd: asText,
  CapabilityDrop: asText,
  Groups: asText,
};

/** @param networkNames by ID. The daemon stores IDs, and a Compose file has names. */
export function changesOf(
  before: Json | undefined,
  after: Json | undefined,
  networkNames: ReadonlyMap<string, string>,
): Change[] {
  const [old, wanted] = [valuesOf(before, networkNames), valuesOf(after, networkNames)];
  return [...new Set([...old.keys(), ...wanted.keys()])]
    .filter((path) => old.get(path) !== wanted.get(path) && path !== `Labels[${deploymentLabel}]`)
    .map((path) => ({ path, before: old.get(path), after: wanted.get(path) }));
}

/** @returns whether a change replaces all tasks. One of the placement only replaces tasks on nodes that no longer fit. */
export const restartsTasks = ({ path }: Change): boolean => /^(?:TaskTemplate\.(?!Placement)|EndpointSpec)/.test(path);

/** @returns a line for a change. It leaves out the values that often hold passwords. */
export function describe({ path, before, after }: Change): string {
  const name = path.replace(/^TaskTemplate\.(?:ContainerSpec\.)?/, '');
  if (!/^(?:Env|Args|Command|Healthcheck\.Test)\[|(?:Labels|Options)\[/.test(name))
    return `${name}: ${before ?? '(none)'} -> ${after ?? '(none)'}`;
  return `${name}: ${before === undefined ? 'added' : after === undefined ? 'removed' : 'changed'}`;
}

export const modeOf = (spec: Json | undefined): string => Object.keys(asObject(at(spec, 'Mode')))[0] ?? 'Replicated';
export const isJob = (spec: Json | undefined): boolean => modeOf(spec).endsWith('Job');
export const deploymentOf = (spec: Json | undefined): number =>
  Number(asText(at(spec, 'Labels', deploymentLabel))) || 0;

/** @returns the number of the latest deployment of a stack's services, even if it was rolled back. */
export const latestDeployment = (services: readonly JsonObject[]): number =>
  Math.max(0, ...services.flatMap(({ Spec, PreviousSpec }) => [deploymentOf(Spec), deploymentOf(PreviousSpec)]));

function valuesOf(spec: Json | undefined, networkNames: ReadonlyMap<string, string>): Map<string, string> {
  const values = new Map<string, string>([['Mode', modeOf(spec)]]);
  const visit = (value: Json, path: string, field: string): void => {
    if (Array.isArray(value)) {
      const keyOf = itemKeys[field];
      for (const [index, item] of value.entries()) {
        const itemPath = `${path}[${keyOf?.(item) ?? index}]`;
        if (typeof item === 'string') values.set(itemPath, item);
        else visit(item, itemPath, '');
      }
    } else if (value !== null && typeof value === 'object') {
      for (const [key, item] of Object.entries(value))
        if (userMaps.has(field)) values.set(`${path}[${key}]`, asText(item));
        else if (!skipped.has(key)) visit(item, path ? `${path}.${key}` : key, key);
    } else if (value ? !defaults[field]?.includes(asText(value)) : value !== null && significantZero.test(path)) {
      values.set(path, asText(value));
    }
  };
  visit(completed(spec, networkNames), '', '');
  return values;
}

/** @returns a copy with the values that the daemon fills in or rounds. */
function completed(given: Json | undefined, networkNames: ReadonlyMap<string, string>): JsonObject {
  const spec = structuredClone(asObject(given));
  for (const network of asList(at(spec, 'TaskTemplate', 'Networks')).map(asObject))
    network.Target = networkNames.get(asText(network.Target)) ?? asText(network.Target);
  asObject(at(spec, 'TaskTemplate', 'RestartPolicy')).Condition ||= 'any';
  asObject(at(spec, 'Mode', 'Replicated')).Replicas ??= 1;
  const job = asObject(at(spec, 'Mode', 'ReplicatedJob'));
  job.MaxConcurrent ??= 1;
  job.TotalCompletions ??= job.MaxConcurrent;
  for (const config of [spec.UpdateConfig, spec.RollbackConfig].map(asObject))
    config.MaxFailureRatio = Number(asNumber(config.MaxFailureRatio).toPrecision(6));
  return spec;
}
