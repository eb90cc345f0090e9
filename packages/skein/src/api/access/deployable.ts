/** The specs that the role `deploy` may write. None of them reaches the host or another stack. */
import { containerNamesLabel, linksLabel } from '../../base/containers/compose-labels.ts';
import type * as api from '../../base/engine-api/index.ts';
import { coversDomain, findLabel, skeinLabels } from '../../base/labels/index.ts';
import type { Service } from '../../base/swarmkit/gen/objects_pb.js';
import type { ServiceSpec } from '../../base/swarmkit/gen/specs_pb.js';
import { defaultCapabilities } from '../../runtime/container/index.ts';
import { routesOf } from '../../swarm/manager/index.ts';
import type { Control } from '../../swarm/manager/types.ts';
import type { ReadTransaction } from '../../swarm/store/index.ts';
import type { NetworkCreateBody } from '../convert/node-network.ts';
import { serviceSpec } from '../convert/service.ts';
import { type Fields, firstUnlisted, whole } from './fields.ts';
import { type DeployRole, refusal } from './roles.ts';
import { isNameOf, isOwn, requireOwn, requireOwnName, stackLabel } from './stack-owner.ts';

const attachments = whole('Target Aliases');

const serviceFields: Fields = {
  ...whole('Name Labels Mode UpdateConfig RollbackConfig EndpointSpec'),
  Networks: attachments,
  TaskTemplate: {
    ...whole('RestartPolicy Placement ForceUpdate Runtime LogDriver'),
    Resources: { ...whole('Limits SwapBytes MemorySwappiness'), Reservations: whole('NanoCPUs MemoryBytes') },
    Networks: attachments,
    ContainerSpec: {
      ...whole(`Image Labels Command Args Hostname Env Dir User Groups Init StopSignal TTY OpenStdin ReadOnly StopGracePeriod Healthcheck
        Hosts DNSConfig Secrets Configs Isolation Sysctls CapabilityAdd CapabilityDrop Ulimits OomScoreAdj`),
      Privileges: { NoNewPrivileges: true, Seccomp: whole('Mode'), AppArmor: whole('Mode') },
      Mounts: {
        ...whole('Type Source Target ReadOnly Consistency TmpfsOptions'),
        VolumeOptions: { ...whole('NoCopy Subpath Labels'), DriverConfig: whole('Name') },
      },
    },
  },
};

const networkFields: Fields = {
  ...whole('Name Labels Driver Scope EnableIPv4 EnableIPv6 Internal Attachable'),
  IPAM: whole('Driver Config'),
  Options: whole('encrypted com.docker.network.driver.mtu'),
};

/** Releases have let the role set any key that begins like this. An unknown one has no effect. */
const toleratedKey = /^skein\.(stack\.|publish\.|balance\.|policy\.|schedule|volumes)/;
/** Docker's API, and the swarm's own. A published port would take them from the host, like those below 1024. */
const hostPorts = [2375, 2376, 2377, 4789, 7946];

/** Throws a refusal unless the condition holds. */
type Demand = (condition: boolean, what: string) => void;

const demandsOf =
  (role: DeployRole): Demand =>
  (condition, what) => {
    if (!condition) throw refusal(role, what);
  };

function checkFields(demand: Demand, value: unknown, fields: Fields): void {
  const unlisted = firstUnlisted(value, fields);
  demand(unlisted === undefined, `set ${unlisted}`);
}

function maySet(key: string): boolean {
  const label = findLabel(key);
  return label ? label.role === 'deploy' : !key.startsWith('skein.') || toleratedKey.test(key);
}

function checkLabels(demand: Demand, stack: string, labels: Readonly<Record<string, string>> | null | undefined): void {
  for (const [key, value] of Object.entries(labels ?? {}))
    demand(key === stackLabel ? value === stack : maySet(key), `set the label ${key}=${value}`);
}

export function checkNetwork(tx: ReadTransaction, role: DeployRole, body: NetworkCreateBody): void {
  const demand = demandsOf(role);
  checkLabels(demand, requireOwnName(tx, role, 'network', body.Name, body.Labels), body.Labels);
  checkFields(demand, body, networkFields);
  demand(body.Driver === 'overlay', `create a network with the driver ${body.Driver || 'bridge'}: use overlay`);
}

/** Checks all that does not refer to other objects, which need not exist yet. @returns the stack. */
export function checkSettings(tx: ReadTransaction, role: DeployRole, spec: ServiceSpec): string {
  const demand = demandsOf(role);
  // The JSON of the decoded spec has one spelling for each field.
  const shown: api.ServiceSpec = serviceSpec.encode(spec);
  const { Name = '', Labels, TaskTemplate: task, EndpointSpec } = shown;
  const stack = requireOwnName(tx, role, 'service', Name ?? '', Labels);
  demand(spec.task?.runtime.case === 'container', 'run anything but containers');
  for (const mount of task?.ContainerSpec?.Mounts ?? []) checkMount(tx, role, stack, mount);
  checkFields(demand, shown, serviceFields);
  checkLabels(demand, stack, Labels);
  checkContainer(demand, stack, task?.ContainerSpec ?? {});
  demand(
    (Labels?.[containerNamesLabel] ?? `${stack}-`).startsWith(`${stack}-`),
    `set ${containerNamesLabel} to another stack's`,
  );
  for (const volume of Labels?.[skeinLabels.volumesWith.key]?.split(',') ?? [])
    demand(isNameOf(tx, stack, volume), `follow the volume ${volume}`);
  for (const { name } of routesOf(spec))
    demand(
      (role.Domains ?? []).some((granted) => coversDomain(granted, name)),
      `serve the name ${name}: grant it with --domain`,
    );
  const driver = task?.LogDriver?.Name || 'json-file';
  demand(['json-file', 'local', 'none'].includes(driver), `use the log driver ${driver}, which runs on the host`);
  // Without a name, the options would go to the host's default driver.
  demand(
    Boolean(task?.LogDriver?.Name) || Object.keys(task?.LogDriver?.Options ?? {}).length === 0,
    'set log options without a driver',
  );
  for (const port of (EndpointSpec?.Ports ?? []).map(({ PublishedPort }) => PublishedPort ?? 0))
    demand(
      [0, 80, 443].includes(port) || (port >= 1024 && !hostPorts.includes(port)),
      `publish the host's port ${port}`,
    );
  return stack;
}

function checkContainer(demand: Demand, stack: string, container: api.ContainerSpec): void {
  const { Labels, CapabilityAdd, Privileges, Ulimits, OomScoreAdj } = container;
  const { [linksLabel]: _, ...labels } = Labels ?? {};
  checkLabels(demand, stack, labels);
  const bare = (capability: string): string => capability.toUpperCase().replace(/^CAP_/, '');
  for (const capability of CapabilityAdd ?? [])
    demand(defaultCapabilities.map(bare).includes(bare(capability)), `add the capability ${capability}`);
  for (const [name, profile] of Object.entries({ seccomp: Privileges?.Seccomp, AppArmor: Privileges?.AppArmor }))
    demand((profile?.Mode || 'default') === 'default', `change the ${name} profile`);
  for (const { Name } of Ulimits ?? []) demand(!/^(rtprio|nice)$/i.test(Name ?? ''), `set the ulimit ${Name}`);
  demand(Number(OomScoreAdj ?? 0) >= 0, 'lower OomScoreAdj');
}

function checkMount(
  tx: ReadTransaction,
  role: DeployRole,
  stack: string,
  { Type, Source, VolumeOptions }: api.Mount,
): void {
  const demand = demandsOf(role);
  demand(Type === 'volume' || Type === 'tmpfs', `mount the ${Type || 'bind'} ${Source}: use a volume or a config`);
  demand(
    (VolumeOptions?.DriverConfig?.Name || 'local') === 'local',
    `use the volume driver ${VolumeOptions?.DriverConfig?.Name}`,
  );
  checkLabels(demand, stack, VolumeOptions?.Labels);
  if (!Source) return;
  // Other templates could yield any name.
  const name = Source.replaceAll('{{.Task.Slot}}', '1');
  const isForeign = ({ spec }: Service): boolean =>
    !isOwn(role, spec?.annotations?.labels) &&
    spec?.task?.runtime.case === 'container' &&
    spec.task.runtime.value.mounts.some(({ source }) => source.replaceAll('{{.Task.Slot}}', '1') === name);
  const isOwnVolume = /^[\w.-]+$/.test(name) && isNameOf(tx, stack, name) && !tx.list('service').some(isForeign);
  demand(
    isOwnVolume,
    `mount the volume ${Source}: its name has to begin with ${stack}_, and no other stack may use it`,
  );
}

/** Checks a whole spec, whose networks have names or IDs. */
export function checkService(control: Control, role: DeployRole, spec: ServiceSpec): void {
  const demand = demandsOf(role);
  control.store.view((tx) => {
    checkSettings(tx, role, spec);
    const container = spec.task?.runtime.case === 'container' ? spec.task.runtime.value : undefined;
    for (const { secretId } of container?.secrets ?? [])
      requireOwn(role, 'secret', tx.get('secret', secretId)?.spec?.annotations);
    for (const { configId } of container?.configs ?? [])
      requireOwn(role, 'config', tx.get('config', configId)?.spec?.annotations);
  });
  for (const { target, aliases } of spec.task?.networks ?? []) {
    const { id, spec: network } = control.findNetwork(target);
    const name = network?.annotations?.name ?? '';
    if (isOwn(role, network?.annotations?.labels)) continue;
    demand(role.Networks.includes(name), `use the network ${name}: grant it with --network`);
    const taken = control.store.view((tx) => namesAround(tx, role, id));
    for (const alias of [...aliases, hostnameOf(spec)].filter(Boolean))
      demand(
        /^[\w-]+$/.test(alias) && !taken.some((each) => each.test(alias)),
        `take the name ${alias} on the shared network ${name}, where it could stand for another server: choose another one, without a dot`,
      );
  }
}

const hostnameOf = ({ task }: ServiceSpec): string =>
  task?.runtime.case === 'container' ? task.runtime.value.hostname : '';

/** @returns patterns of the names that other stacks' services on a network look up: those on all their networks. */
function namesAround(tx: ReadTransaction, role: DeployRole, networkId: string): RegExp[] {
  const others = tx.list('service').flatMap(({ spec }) => (spec && !isOwn(role, spec.annotations?.labels) ? spec : []));
  const targetsOf = ({ task }: ServiceSpec): string[] => task?.networks.map(({ target }) => target) ?? [];
  const around = new Set(others.map(targetsOf).flatMap((targets) => (targets.includes(networkId) ? targets : [])));
  const exactly = (name: string, rest = ''): RegExp => new RegExp(`^${name.replace(/\W/g, '.')}${rest}$`, 'i');
  return others.flatMap((spec) => {
    const attached = spec.task?.networks.filter(({ target }) => around.has(target)) ?? [];
    if (attached.length === 0) return [];
    const names = [spec.annotations?.name ?? '', hostnameOf(spec), ...attached.flatMap(({ aliases }) => aliases)];
    return [
      ...names.map((name) => exactly(name)),
      exactly(spec.annotations?.labels[containerNamesLabel] ?? '', '-\\d+'),
    ];
  });
}
