/** The specs that the role `deploy` may write. None of them reaches the host or another stack. */
import { containerNamesLabel, linksLabel } from '../../base/containers/compose-labels.ts';
import { administrativeOption, containerOptionsOf, optionsLabel } from '../../base/containers/container-options.ts';
import type * as api from '../../base/engine-api/index.ts';
import { coversDomain, findLabel, skeinLabels } from '../../base/labels/index.ts';
import type { ServiceSpec } from '../../base/swarmkit/gen/specs_pb.js';
import { defaultCapabilities } from '../../runtime/container/index.ts';
import type { Control } from '../../swarm/manager/control/types.ts';
import { labelsOf, namesOfService, networkIdsOf, routesOf } from '../../swarm/manager/index.ts';
import { containerOf } from '../../swarm/spec/index.ts';
import type { ReadTransaction } from '../../swarm/store/index.ts';
import type { NetworkCreateBody } from '../convert/node-network.ts';
import { serviceSpec } from '../convert/service.ts';
import { type Fields, firstUnlisted, whole } from './fields.ts';
import { checkMount } from './mounts.ts';
import { type DeployRole, refusal } from './roles.ts';
import { isNameOf, isOwn, requireOwnName, requireUsable, stackLabel } from './stack-owner.ts';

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
        BindOptions: whole('Propagation CreateMountpoint'),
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

const harmlessLogOptions = ['max-size', 'max-file', 'compress', 'mode', 'max-buffer-size'];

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
  for (const mount of task?.ContainerSpec?.Mounts ?? []) {
    checkMount(tx, role, spec, mount);
    checkLabels(demand, stack, mount.VolumeOptions?.Labels);
  }
  checkFields(demand, shown, serviceFields);
  checkLabels(demand, stack, Labels);
  checkContainer(demand, stack, task?.ContainerSpec ?? {});
  demand(
    (Labels?.[containerNamesLabel] ?? `${stack}-`).startsWith(`${stack}-`),
    `set ${containerNamesLabel} to another stack's`,
  );
  for (const volume of Labels?.[skeinLabels.volumesWith.key]?.split(',') ?? [])
    demand(isNameOf(tx, stack, volume) || Boolean(role.Volumes?.includes(volume)), `follow the volume ${volume}`);
  for (const { name } of routesOf(spec))
    demand(
      (role.Domains ?? []).some((granted) => coversDomain(granted, name)),
      `serve the name ${name}: grant it with --domain`,
    );
  const driver = task?.LogDriver?.Name || 'json-file';
  demand(['json-file', 'local', 'none'].includes(driver), `use the log driver ${driver}, which runs on the host`);
  // Without a name, the options would go to the host's default driver.
  for (const option of Object.keys(task?.LogDriver?.Options ?? {}))
    demand(
      Boolean(task?.LogDriver?.Name) || harmlessLogOptions.includes(option),
      `set the log option ${option} without a driver: name the driver json-file`,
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
  const { [linksLabel]: _links, [optionsLabel]: _options, ...labels } = Labels ?? {};
  checkLabels(demand, stack, labels);
  const option = administrativeOption(containerOptionsOf(Labels ?? {}));
  demand(option === undefined, `set ${option}`);
  const bare = (capability: string): string => capability.toUpperCase().replace(/^CAP_/, '');
  for (const capability of CapabilityAdd ?? [])
    demand(defaultCapabilities.map(bare).includes(bare(capability)), `add the capability ${capability}`);
  for (const [name, profile] of Object.entries({ seccomp: Privileges?.Seccomp, AppArmor: Privileges?.AppArmor }))
    demand((profile?.Mode || 'default') === 'default', `change the ${name} profile`);
  for (const { Name } of Ulimits ?? []) demand(!/^(rtprio|nice)$/i.test(Name ?? ''), `set the ulimit ${Name}`);
  demand(Number(OomScoreAdj ?? 0) >= 0, 'lower OomScoreAdj');
}

/** Checks a whole spec, whose networks have names or IDs. @param stored the spec before an update. */
export function checkService(control: Control, role: DeployRole, spec: ServiceSpec, stored?: ServiceSpec): void {
  const demand = demandsOf(role);
  control.store.view((tx) => {
    checkSettings(tx, role, spec);
    const container = containerOf(spec);
    for (const { secretId } of container?.secrets ?? [])
      requireUsable(role, 'secret', tx.get('secret', secretId)?.spec?.annotations);
    for (const { configId } of container?.configs ?? [])
      requireUsable(role, 'config', tx.get('config', configId)?.spec?.annotations);
  });
  for (const { target, aliases } of spec.task?.networks ?? []) {
    const { id, spec: network } = control.findNetwork(target);
    const name = network?.annotations?.name ?? '';
    const isShared = !isOwn(role, network?.annotations?.labels);
    demand(!isShared || role.Networks.includes(name), `use the network ${name}: grant it with --network`);
    const chosen = isShared ? [] : [...aliases, containerOf(spec)?.hostname ?? ''];
    const before = stored?.task?.networks.find((each) => each.target === id);
    const had = before ? [stored?.annotations?.name, containerOf(stored)?.hostname, ...before.aliases] : [];
    const others = control.store.view((tx) => servicesAround(tx, role, id));
    for (const wanted of [spec.annotations?.name ?? '', ...chosen].filter((each) => !had.includes(each)))
      demand(
        !others.some((other) => isCalled(other, wanted, wanted === spec.annotations?.name)),
        `take the name ${wanted} on the network ${name}, where others use it for another service: rename the service, its alias or its host name`,
      );
  }
}

/** Many stacks have the same short names, so only a full name has to differ from the aliases of others. */
function isCalled(spec: ServiceSpec, name: string, isFull: boolean): boolean {
  const aliases = isFull ? namesOfService(spec).flatMap(({ names }) => names) : [];
  return [spec.annotations?.name.toLowerCase(), ...aliases].includes(name.toLowerCase().replace(/^tasks\./, ''));
}

/** @returns the services that other stacks' services on a network can look up: those on all their networks. */
function servicesAround(tx: ReadTransaction, role: DeployRole, networkId: string): ServiceSpec[] {
  const others = tx.list('service').filter((service) => !isOwn(role, labelsOf(service)));
  const around = new Set(others.map(networkIdsOf).flatMap((ids) => (ids.includes(networkId) ? ids : [])));
  return others.flatMap((other) => (networkIdsOf(other).some((id) => around.has(id)) && other.spec) || []);
}
