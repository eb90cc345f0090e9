/** Service options that a swarm ignores (docker/cli: UnsupportedProperties; `tmpfs` is Skein's addition). */
export const unsupportedOptions = [
  'build',
  'cgroupns_mode',
  'cgroup_parent',
  'devices',
  'domainname',
  'external_links',
  'ipc',
  'links',
  'mac_address',
  'network_mode',
  'pid',
  'privileged',
  'restart',
  'security_opt',
  'shm_size',
  'tmpfs',
  'userns_mode',
];

/** Options that version 3 removed, with an explanation (docker/cli: DeprecatedProperties). */
export const deprecatedOptions: Readonly<Record<string, string>> = {
  container_name: 'Setting the container name is not supported.',
  expose:
    "Exposing ports is unnecessary - services on the same network can access each other's containers on any port.",
};

/** Options that a service cannot run without, with the alternative (docker/cli: ForbiddenProperties). */
export const forbiddenOptions: Readonly<Record<string, string>> = {
  models: 'Run the model server as a service, and pass its address in `environment`.',
  provider: 'Skein runs no providers. Create the resource yourself, and pass its address in `environment`.',
  volume_driver:
    'Instead of setting the volume driver on the service, define a volume using the top-level `volumes` option and specify the driver there.',
  volumes_from:
    'To share a volume between services, define it using the top-level `volumes` option and reference it from each service that shares it using the service-level `volumes` option.',
};

export const explained = (options: readonly string[], texts: Readonly<Record<string, string>>): string =>
  options.map((option) => `${option}: ${texts[option]}`).join('\n\n');

/** Keys of a service that `docker stack deploy` accepts and ignores. They would change a running stack. */
export const composeOnlyKeys = [
  'build',
  'container_name',
  'depends_on',
  'devices',
  'links',
  'network_mode',
  'privileged',
  'security_opt',
  'shm_size',
  'tmpfs',
  'volumes.*.bind.create_host_path',
  'volumes.*.bind.recursive',
  'volumes.*.tmpfs.mode',
];

const keysOf = (above: string, keys: string, why: string): [pattern: string, why: string][] =>
  keys.split(' ').map((key) => [above + key, why]);
const service = 'services.*.';

/** Only `--compose` makes a virtual IP of these. */
export const addressKeys = keysOf(
  `${service}networks.*.`,
  'ipv4_address ipv6_address',
  'the swarm assigns addresses, so use the name of the service. If others need the address, as in dns, put skein.virtual-ip=ADDRESS into deploy.labels',
);

/** Keys of the Compose specification that have no effect in a swarm. */
export const ignoredKeys: readonly (readonly [pattern: string, why: string])[] = [
  ...keysOf(service, 'attach develop', 'it is for "docker compose" on a developer\'s machine'),
  ...keysOf(service, 'annotations', 'use labels'),
  ...keysOf(service, 'cpu_count cpu_percent cpu_rt_period cpu_rt_runtime cpu_shares cpuset', 'use cpus'),
  ...keysOf(service, 'mem_swappiness memswap_limit oom_kill_disable', 'use mem_limit and oom_score_adj'),
  ...keysOf(service, 'blkio_config storage_opt', 'services have no limits for disks'),
  ...keysOf(service, 'cgroup cgroupns_mode ipc pid userns_mode uts', 'each task has namespaces of its own'),
  ...keysOf(service, 'cgroup_parent', 'the node chooses the control group'),
  ...keysOf(service, 'device_cgroup_rules', 'use devices'),
  ...keysOf(service, 'domainname', 'use hostname and dns_search'),
  ...keysOf(service, 'expose', 'services on the same network reach each other on any port'),
  ...keysOf(service, 'external_links', 'attach both services to an external network'),
  ...keysOf(service, 'platform', 'each node runs the image for its own platform; use deploy.placement.constraints'),
  ...keysOf(service, 'post_start pre_stop', 'services have no hooks, so run the command in the entrypoint'),
  ...keysOf(service, 'pull_refresh_after', 'use --resolve-image'),
  ...keysOf(service, 'runtime', "tasks use the node's runtime; for GPUs, use gpus"),
  ...keysOf(service, 'use_api_socket', 'mount /var/run/docker.sock'),
  ...keysOf(service, 'depends_on.*.restart', 'a service only restarts when its own definition changes'),
  ...keysOf(service, 'ports.*.app_protocol', 'ports are balanced as TCP, UDP or SCTP'),
  ...keysOf(service, 'volumes.*.bind.selinux', 'Skein does not label files'),
  ...keysOf(service, 'volumes.*.volume.labels', 'set labels in the top-level volumes'),
  ...keysOf(service, 'gpus.*.options deploy.resources.reservations.devices.*.options', 'CDI devices have no options'),
  ...keysOf(service, 'mac_address', 'the swarm assigns addresses, so use the name of the service'),
  ...keysOf(
    `${service}networks.*.`,
    'link_local_ips mac_address',
    'the swarm assigns addresses, so use the name of the service',
  ),
  ...keysOf(`${service}networks.*.`, 'gw_priority interface_name priority', 'the swarm arranges the interfaces'),
  ...keysOf(
    `${service}build.`,
    'additional_contexts cache_from cache_to entitlements isolation no_cache_filter platforms privileged provenance sbom shm_size ssh ulimits',
    'if the build needs it, build the image with "docker buildx build" and name it in image',
  ),
  ...keysOf('networks.*.', 'ipam.options', 'the default IPAM driver has no options'),
  ...keysOf('', 'models', 'Skein runs no models'),
];
