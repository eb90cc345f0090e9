/**
 * Probes for `POST /services/create`: what a task's container shows. A string names the probe that observes the field as
 * well.
 */

import { reservation } from './memory.ts';
import { mountProbes } from './mounts.ts';
import { orchestrationProbes } from './orchestration.ts';
import { ownProbes, type Probes } from './probe.ts';
import { slowToStop, typeLine, watchLookup } from './scripts.ts';

/** IDs of a config and a secret, both named `given`, with the data `data`. */
export interface GivenIds {
  readonly config: string;
  readonly secret: string;
}

const spec = (name: string): string => `TaskTemplate.ContainerSpec.${name}`;
const resource = (name: string): string => `TaskTemplate.Resources.${name}`;
const inspect = (format: string): string => `docker inspect --format '${format}' $id`;
/** Reads a file of a cgroup: the first path is that of version 1, the second that of version 2. */
const cgroup = (version1: string, version2: string): string =>
  `cat /sys/fs/cgroup/${version1} 2>/dev/null || cat /sys/fs/cgroup/${version2}`;
const noMkdir = {
  defaultAction: 'SCMP_ACT_ALLOW',
  syscalls: [{ names: ['mkdir', 'mkdirat'], action: 'SCMP_ACT_ERRNO' }],
};

export function serviceProbes(given: GivenIds): Probes {
  return {
    ...containerProbes,
    ...healthProbes,
    ...taskProbes,
    ...fileProbes(given),
    ...mountProbesOfServices(),
    ...orchestrationProbes,
  };
}

const containerProbes: Probes = {
  [spec('Image')]: { value: 'ubuntu', run: 'ls /bin/busybox', prints: '/bin/busybox' },
  [spec('Labels')]: { value: { colour: 'red' }, host: inspect('{{.Config.Labels.colour}}'), prints: 'red' },
  [spec('Command')]: {
    value: ['sleep'],
    also: { [spec('Args')]: ['1002'] },
    run: "tr '\\0' ' ' < /proc/1/cmdline",
    prints: 'sleep 1002',
    group: 'set 2',
  },
  [spec('Args')]: spec('Command'),
  [spec('Hostname')]: { value: 'box-{{.Task.Slot}}', run: 'hostname', prints: 'box-1' },
  [spec('Env')]: { value: ['COLOUR=blue'], run: 'echo $COLOUR', prints: 'blue' },
  [spec('Dir')]: { value: '/tmp', run: 'readlink /proc/1/cwd', prints: '/tmp' },
  [spec('User')]: { value: '1000:1001', run: 'id -u; id -g', prints: '1000\n1001', group: 'set 3' },
  [spec('Groups')]: { value: ['4242'], run: 'grep ^Groups /proc/1/status', prints: /4242/ },
  [spec('Privileges.NoNewPrivileges')]: { value: true, run: 'grep NoNewPrivs /proc/1/status', prints: /1$/ },
  [spec('Privileges.Seccomp.Mode')]: {
    value: 'unconfined',
    run: 'grep ^Seccomp: /proc/1/status',
    prints: /0$/,
    group: 'set 2',
  },
  [spec('Privileges.Seccomp.Profile')]: {
    value: Buffer.from(JSON.stringify(noMkdir)).toString('base64'),
    also: { [spec('Privileges.Seccomp.Mode')]: 'custom' },
    run: 'mkdir /tmp/x 2>&1',
    prints: /not permitted/,
    group: 'set 4',
  },
  [spec('Privileges.AppArmor.Mode')]: {
    value: 'disabled',
    run: 'cat /proc/1/attr/current 2>/dev/null || echo unconfined',
    prints: /^unconfined/,
  },
  [spec('Privileges.SELinuxContext.Disable')]: {
    value: true,
    run: 'cat /proc/1/attr/current 2>/dev/null || echo unconfined',
    prints: /^unconfined/,
  },
  [spec('OpenStdin')]: {
    value: true,
    also: { [spec('Args')]: ['sh', '-c', 'read line; echo "got $line" > /tmp/line; sleep 1000'] },
    host: typeLine,
    prints: 'got hello',
    group: 'set 7',
  },
  [spec('Isolation')]: { value: 'default', run: 'echo runs', prints: 'runs' },
  [spec('TTY')]: { value: true, run: 'readlink /proc/1/fd/0', prints: /^\/dev\/pts\/\d+$/, group: 'set 2' },
  [spec('ReadOnly')]: {
    value: true,
    run: 'touch /x 2>/dev/null || echo read-only',
    prints: 'read-only',
    group: 'set 2',
  },
  [spec('StopSignal')]: {
    value: 'SIGUSR1',
    also: { [spec('Args')]: ['sh', '-c', "trap 'exit 7' USR1; sleep 1000 & wait"] },
    host: `docker stop -t 60 $id >/dev/null; ${inspect('{{.State.ExitCode}}')}`,
    prints: '7',
    group: 'set 11',
  },
  // By default, the container would get ten seconds.
  [spec('StopGracePeriod')]: {
    value: 1_000_000_000,
    also: { [spec('Args')]: ['sh', '-c', slowToStop] },
    host: 'docker service update --detach --force $service >/dev/null; docker wait $id',
    prints: '137',
    group: 'set 8',
  },
  [spec('HealthCheck.Test')]: {
    value: ['CMD-SHELL', 'echo probed'],
    also: { [spec('HealthCheck.Interval')]: 1_000_000_000 },
    until: inspect('{{.State.Health.Status}} {{(index .State.Health.Log 0).Output}}'),
    prints: /^healthy probed/,
    group: 'set 2',
  },
  [spec('HealthCheck.Interval')]: spec('HealthCheck.Test'),
  [spec('Hosts')]: { value: ['192.0.2.7 friend'], run: "awk '/friend/ { print $1 }' /etc/hosts", prints: '192.0.2.7' },
  [spec('DNSConfig.Nameservers')]: {
    value: ['192.0.2.53'],
    host: watchLookup('192.0.2.53'),
    prints: '1',
    group: 'set 9',
  },
  [spec('DNSConfig.Search')]: {
    value: ['example.org'],
    also: { [spec('DNSConfig.Options')]: ['attempts:1'] },
    run: 'cat /etc/resolv.conf',
    prints: /^(?=[\s\S]*attempts:1)(?=[\s\S]*search example\.org)/,
  },
  [spec('DNSConfig.Options')]: spec('DNSConfig.Search'),
  [spec('OomScoreAdj')]: { value: 321, run: 'cat /proc/1/oom_score_adj', prints: '321' },
  [spec('Init')]: { value: true, run: "tr '\\0' ' ' < /proc/1/cmdline", prints: /init/, group: 'set 4' },
  [spec('Sysctls')]: {
    value: { 'net.ipv4.ip_default_ttl': '77' },
    run: 'cat /proc/sys/net/ipv4/ip_default_ttl',
    prints: '77',
  },
  [spec('CapabilityAdd')]: {
    value: ['CAP_NET_ADMIN'],
    also: { [spec('CapabilityDrop')]: ['CAP_CHOWN'] },
    run: 'ip link set lo mtu 60000 && echo may; chown 5 /tmp 2>/dev/null || echo may not',
    prints: 'may\nmay not',
  },
  [spec('CapabilityDrop')]: spec('CapabilityAdd'),
  [spec('Ulimits[].Name')]: {
    value: 'core',
    also: { [spec('Ulimits[].Soft')]: 51_200, [spec('Ulimits[].Hard')]: 102_400 },
    run: 'ulimit -c; ulimit -Hc',
    prints: '100\n200',
  },
  [spec('Ulimits[].Soft')]: spec('Ulimits[].Name'),
  [spec('Ulimits[].Hard')]: spec('Ulimits[].Name'),
};

const health = (name: string): string => spec(`HealthCheck.${name}`);
/** The health of the service's first container, which may have failed already. */
const healthOf = (format: string): string =>
  `docker inspect --format '${format}' $(docker ps -aq --filter label=com.docker.swarm.service.name=$service | tail -1)`;

const onNode1 = { 'TaskTemplate.Placement.Constraints': ['node.hostname==node1'] };

const healthProbes: Probes = {
  // By default, the task would fail with the third probe.
  [health('Retries')]: {
    value: 9,
    also: {
      [health('Test')]: ['CMD-SHELL', 'echo >> /probes; test $(wc -l < /probes) -gt 4'],
      [health('Interval')]: 200_000_000,
    },
    manager: "docker service ps --format '{{.CurrentState}}' $service",
    prints: /^Running/,
    group: 'health retries',
  },
  [health('Timeout')]: {
    value: 300_000_000,
    also: {
      ...onNode1,
      [health('Test')]: ['CMD-SHELL', 'echo slow; sleep 5'],
      [health('Interval')]: 200_000_000,
      [health('Retries')]: 1,
    },
    manager: healthOf('{{json (index .State.Health.Log 0).Output}}'),
    prints: /exceeded timeout \(300ms\): slow/,
    group: 'health timeout',
  },
  [health('StartPeriod')]: {
    value: 600_000_000_000,
    also: {
      ...onNode1,
      [health('Test')]: ['CMD', 'false'],
      [health('Interval')]: 200_000_000,
      [health('Retries')]: 1,
    },
    manager: healthOf('{{.State.Health.Status}} {{len .State.Health.Log}}'),
    prints: /^starting [2-5]$/,
    group: 'start period',
  },
  [health('StartInterval')]: {
    value: 200_000_000,
    also: {
      ...onNode1,
      [health('Test')]: ['CMD', 'true'],
      [health('Interval')]: 600_000_000_000,
      [health('StartPeriod')]: 600_000_000_000,
    },
    manager: healthOf('{{.State.Health.Status}}'),
    prints: 'healthy',
    group: 'start interval',
  },
};

const taskProbes: Probes = {
  Labels: { value: { team: 'blue' }, host: 'docker service ls -q --filter label=team=blue | wc -l', prints: '1' },
  [resource('Limits.NanoCPUs')]: {
    value: 500_000_000,
    run: cgroup('cpu/cpu.cfs_quota_us', 'cpu.max'),
    prints: /50000/,
  },
  [resource('Limits.MemoryBytes')]: {
    value: 67_108_864,
    run: cgroup('memory/memory.limit_in_bytes', 'memory.max'),
    prints: '67108864',
  },
  [resource('Limits.Pids')]: { value: 77, run: cgroup('pids/pids.max', 'pids.max'), prints: '77' },
  [resource('Reservations.MemoryBytes')]: {
    value: 33_554_432,
    run: cgroup('memory/memory.soft_limit_in_bytes', 'memory.low'),
    prints: reservation('33554432'),
  },
  'TaskTemplate.LogDriver.Name': {
    value: 'none',
    host: 'docker logs $id 2>&1',
    prints: /does not support reading/,
    group: 'set 4',
  },
  'TaskTemplate.LogDriver.Options': {
    value: { 'max-size': '10k', 'max-file': '2' },
    also: {
      [spec('Args')]: ['sh', '-c', 'i=0; while [ $i -lt 2000 ]; do echo line $i; i=$((i+1)); done; sleep 1000'],
    },
    until: "docker logs $id | awk 'END { print $0, NR < 1000 }'",
    prints: 'line 1999 1',
    group: 'set 6',
  },
  'TaskTemplate.Runtime': { value: 'container', run: 'echo runs', prints: 'runs' },
  'Networks[].Target': {
    value: 'options-net',
    also: {
      'Networks[].Aliases': ['old-nickname'],
      'Networks[].DriverOpts': { 'com.docker.network.endpoint.ifname': 'lan1' },
    },
    run: 'ping -c1 -W20 old-nickname | grep -c "1 packets received"; ls /sys/class/net | grep lan1',
    prints: '1\nlan1',
    group: 'set 5',
  },
  'Networks[].Aliases': 'Networks[].Target',
  'Networks[].DriverOpts': 'Networks[].Target',
  'TaskTemplate.Networks[].Target': {
    value: 'options-net',
    also: {
      'TaskTemplate.Networks[].Aliases': ['nickname'],
      'TaskTemplate.Networks[].DriverOpts': { 'com.docker.network.endpoint.ifname': 'lan0' },
    },
    run: 'ping -c1 -W20 nickname | grep -c "1 packets received"; ls /sys/class/net | grep lan0',
    prints: '1\nlan0',
  },
  'TaskTemplate.Networks[].DriverOpts': 'TaskTemplate.Networks[].Target',
  'TaskTemplate.Networks[].Aliases': 'TaskTemplate.Networks[].Target',
  'EndpointSpec.Ports[].PublishMode': {
    value: 'host',
    also: {
      'EndpointSpec.Ports[].Protocol': 'udp',
      'EndpointSpec.Ports[].TargetPort': 53,
      'EndpointSpec.Ports[].PublishedPort': 8053,
    },
    host: 'docker port $id',
    prints: /^53\/udp -> 0\.0\.0\.0:8053/,
  },
  'EndpointSpec.Ports[].Protocol': 'EndpointSpec.Ports[].PublishMode',
  'EndpointSpec.Ports[].TargetPort': 'EndpointSpec.Ports[].PublishMode',
  'EndpointSpec.Ports[].PublishedPort': 'EndpointSpec.Ports[].PublishMode',
};

function fileProbes({ config, secret }: GivenIds): Probes {
  const probe = (kind: 'Config' | 'Secret', id: string): Probes => {
    const field = (name: string): string => spec(`${kind}s[].${name}`);
    const first = field('File.Name');
    return {
      [first]: {
        value: `/given/${kind}`,
        also: {
          [field('File.UID')]: '12',
          [field('File.GID')]: '34',
          [field('File.Mode')]: 0o440,
          [field(`${kind}ID`)]: id,
          [field(`${kind}Name`)]: 'given',
        },
        run: `cat /given/${kind}; echo; stat -c "%u %g %a" /given/${kind}`,
        prints: 'data\n12 34 440',
      },
      ...Object.fromEntries(
        ['File.UID', 'File.GID', 'File.Mode', `${kind}ID`, `${kind}Name`].map((name) => [field(name), first]),
      ),
    };
  };
  return { ...probe('Config', config), ...probe('Secret', secret) };
}

/** Tasks mount what standalone containers mount, so that the same probes apply. */
function mountProbesOfServices(): Probes {
  const renamed = (name: string): string => name.replace('HostConfig.Mounts[].', spec('Mounts[].'));
  // As in Docker, services cannot mount images.
  const isShared = ([name]: readonly [string, unknown]): boolean =>
    name.startsWith('HostConfig.Mounts[].') && !name.includes('ImageOptions');
  const references = Object.entries(mountProbes).flatMap(([name, probe]) =>
    typeof probe === 'string' ? [[name, probe] as const] : [],
  );
  return Object.fromEntries([
    ...references.filter(isShared).map(([name, probe]) => [renamed(name), renamed(probe)]),
    ...ownProbes(mountProbes)
      .filter(isShared)
      .map(([name, probe]) => {
        const also = Object.entries(probe.also ?? {}).map(([other, value]) => [renamed(other), value]);
        return [renamed(name), { ...probe, also: Object.fromEntries(also) }];
      }),
  ]);
}
