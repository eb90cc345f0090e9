/** The flags of `run` and `create`, and their conversion to the API's request. */

import { resolve } from 'node:path';
import { CommandError } from '../../../base/command-error.ts';
import { parseDevice as readDevice } from '../../../base/containers/devices.ts';
import type {
  ContainerCreate,
  Device,
  EndpointSettings,
  Healthcheck,
  HostConfig,
  PortBinding,
  RestartPolicy,
} from '../../../base/engine-api/index.ts';
import { errorText } from '../../../base/errors.ts';
import { inputLimits, readLimited } from '../../../base/input/limited.ts';
import { parseBytes, parseDecimal, parseDuration } from '../../../base/input/units.ts';
import { keyValues } from '../../../base/input/words.ts';
import { parseJson } from '../../../base/text/json.ts';
import { decodeText } from '../../../base/text/text-file.ts';
import type { Context } from '../../command/command.ts';
import type { Flags } from '../../command/flags.ts';
import { givenFlags } from '../../command/given.ts';
import { environmentOf } from '../environment.ts';
import { parseMount, parseUlimit } from '../service/syntax.ts';

/** Resource limits, which `update` supports as well. */
export const limitFlags = `
--cpu-period int              Limit CPU CFS (Completely Fair Scheduler) period
--cpu-quota int               Limit CPU CFS (Completely Fair Scheduler) quota
-c, --cpu-shares int          CPU shares (relative weight)
--cpus decimal                Number of CPUs
--cpuset-cpus string          CPUs in which to allow execution (0-3, 0,1)
--cpuset-mems string          MEMs in which to allow execution (0-3, 0,1)
-m, --memory bytes            Memory limit
--memory-reservation bytes    Memory soft limit
--memory-swap string          Swap limit equal to memory plus swap: '-1' to enable unlimited swap
--pids-limit int              Tune container pids limit (set -1 for unlimited)
`;

/** Flags of both `run` and `create`. */
export const createFlags = `${limitFlags}
--add-host list               Add a custom host-to-IP mapping (host:ip)
--annotation map              Add an annotation to the container (passed through to the OCI runtime)
--blkio-weight int            Block IO (relative weight), between 10 and 1000, or 0 to disable (default 0)
--blkio-weight-device list    Block IO weight (relative device weight)
--cap-add list                Add Linux capabilities
--cap-drop list               Drop Linux capabilities
--cgroup-parent string        Optional parent cgroup for the container
--cgroupns string             Cgroup namespace to use (host|private)
--cpu-rt-period int           Limit CPU real-time period in microseconds
--cpu-rt-runtime int          Limit CPU real-time runtime in microseconds
--device list                 Add a host device to the container
--device-cgroup-rule list     Add a rule to the cgroup allowed devices list
--device-read-bps list        Limit read rate (bytes per second) from a device
--device-read-iops list       Limit read rate (IO per second) from a device
--device-write-bps list       Limit write rate (bytes per second) to a device
--device-write-iops list      Limit write rate (IO per second) to a device
--dns list                    Set custom DNS servers
--dns-option list             Set DNS options
--dns-search list             Set custom DNS search domains
--domainname string           Container NIS domain name
--entrypoint string           Overwrite the default ENTRYPOINT of the image
-e, --env list                Set environment variables
--env-file list               Read in a file of environment variables
--expose list                 Expose a port or a range of ports
--group-add list              Add additional groups to join
--health-cmd string           Command to run to check health
--health-interval duration    Time between running the check (ms|s|m|h)
--health-retries int          Consecutive failures needed to report unhealthy
--health-start-interval duration  Time between running the check during the start period (ms|s|m|h)
--health-start-period duration  Start period for the container to initialize before starting health-retries countdown (ms|s|m|h)
--health-timeout duration     Maximum time to allow one check to run (ms|s|m|h)
-h, --hostname string         Container host name
--init                        Run an init inside the container that forwards signals and reaps processes
-i, --interactive             Keep STDIN open even if not attached
--ip string                   IPv4 address (e.g., 172.30.100.104)
--ip6 string                  IPv6 address (e.g., 2001:db8::33)
--ipc string                  IPC mode to use
-l, --label list              Set meta data on a container
--link list                   Add link to another container
--log-driver string           Logging driver for the container
--log-opt list                Log driver options
--mac-address string          Container MAC address (e.g., 92:d0:c6:0a:29:33)
--memory-swappiness int=-1    Tune container memory swappiness (0 to 100)
--mount mount                 Attach a filesystem mount to the container
--name string                 Assign a name to the container
--network list                Connect a container to a network
--network-alias list          Add network-scoped alias for the container
--no-healthcheck              Disable any container-specified HEALTHCHECK
--oom-kill-disable            Disable OOM Killer
--oom-score-adj int           Tune host's OOM preferences (-1000 to 1000)
--pid string                  PID namespace to use
--privileged                  Give extended privileges to this container
-p, --publish list            Publish a container's port(s) to the host
-P, --publish-all             Publish all exposed ports to random ports
--pull string=missing         Pull image before creating ("always", "missing", "never")
--read-only                   Mount the container's root filesystem as read only
--restart string=no           Restart policy to apply when a container exits
--rm                          Automatically remove the container and its associated anonymous volumes when it exits
--security-opt list           Security Options
--shm-size bytes              Size of /dev/shm
--stop-signal string          Signal to stop the container
--stop-timeout int            Timeout (in seconds) to stop a container
--sysctl list                 Sysctl options
--tmpfs list                  Mount a tmpfs directory
-t, --tty                     Allocate a pseudo-TTY
--ulimit ulimit               Ulimit options
-u, --user string             Username or UID (format: <name|uid>[:<group|gid>])
-v, --volume list             Bind mount a volume
--volume-driver string        Optional volume driver for the container
--volumes-from list           Mount volumes from the specified container(s)
--uts string                  UTS namespace to use
-w, --workdir string          Working directory inside the container
`;

/** @returns the body of POST /containers/create. */
export function createBody(context: Context, flags: Flags, image: string, command: readonly string[]): ContainerCreate {
  const { anonymous, binds } = volumes(flags.list('volume'));
  const stdin = flags.on('interactive');
  const labels = keyValues(flags.list('label'));
  const given = givenFlags(flags);
  return {
    Hostname: flags.text('hostname'),
    Domainname: flags.text('domainname'),
    User: flags.text('user'),
    Tty: flags.on('tty'),
    OpenStdin: stdin,
    AttachStdin: stdin,
    StdinOnce: stdin,
    AttachStdout: true,
    AttachStderr: true,
    Env: environmentOf(context, flags, 'env'),
    Cmd: command.length > 0 ? [...command] : null,
    ...(flags.changed('entrypoint') && { Entrypoint: [flags.text('entrypoint')] }),
    Image: image,
    Volumes: Object.fromEntries(anonymous.map((path) => [path, {}])),
    WorkingDir: flags.text('workdir'),
    Labels: labels,
    ExposedPorts: Object.fromEntries(flags.list('expose').map((port) => [withProtocol(port), {}])),
    MacAddress: flags.text('mac-address'),
    Healthcheck: healthcheckOf(flags),
    StopSignal: given.text('stop-signal'),
    StopTimeout: given.number('stop-timeout'),
    HostConfig: { Binds: binds, ...hostConfig(flags) },
    NetworkingConfig: { EndpointsConfig: endpoints(flags) },
  };
}

function hostConfig(flags: Flags): HostConfig {
  const bytes = (name: string): number => (flags.changed(name) ? parseBytes(flags.text(name)) : 0);
  const swap = flags.text('memory-swap');
  const networks = flags.list('network').map((text) => networkOf(text).name);
  return {
    NetworkMode: networks[0] ?? 'default',
    PortBindings: portBindings(flags.list('publish')),
    PublishAllPorts: flags.on('publish-all'),
    RestartPolicy: restartPolicy(flags.text('restart')),
    AutoRemove: flags.on('rm'),
    Annotations: keyValues(flags.list('annotation')),
    BlkioWeight: flags.number('blkio-weight'),
    BlkioWeightDevice: flags
      .list('blkio-weight-device')
      .map((text) => ofDevice(text, 'weight', Number))
      .map(({ Path, Rate }) => ({ Path, Weight: Rate })),
    BlkioDeviceReadBps: flags.list('device-read-bps').map((text) => ofDevice(text, 'rate', parseBytes)),
    BlkioDeviceWriteBps: flags.list('device-write-bps').map((text) => ofDevice(text, 'rate', parseBytes)),
    BlkioDeviceReadIOps: flags.list('device-read-iops').map((text) => ofDevice(text, 'rate', Number)),
    BlkioDeviceWriteIOps: flags.list('device-write-iops').map((text) => ofDevice(text, 'rate', Number)),
    CgroupParent: flags.text('cgroup-parent'),
    CgroupnsMode: flags.text('cgroupns'),
    CpuRealtimePeriod: flags.number('cpu-rt-period'),
    CpuRealtimeRuntime: flags.number('cpu-rt-runtime'),
    CapAdd: flags.list('cap-add'),
    CapDrop: flags.list('cap-drop'),
    DeviceCgroupRules: flags.list('device-cgroup-rule'),
    Devices: flags.list('device').map(parseDevice),
    Dns: flags.list('dns'),
    DnsOptions: flags.list('dns-option'),
    DnsSearch: flags.list('dns-search'),
    ExtraHosts: flags.list('add-host').map((host) => host.replace('=', ':').replace(/\[(.*)\]$/, '$1')),
    GroupAdd: flags.list('group-add'),
    IpcMode: flags.text('ipc'),
    Links: flags.list('link'),
    LogConfig: { Type: flags.text('log-driver'), Config: keyValues(flags.list('log-opt')) },
    PidMode: flags.text('pid'),
    Privileged: flags.on('privileged'),
    ReadonlyRootfs: flags.on('read-only'),
    ...security(flags.list('security-opt')),
    Tmpfs: Object.fromEntries(flags.list('tmpfs').map((text) => splitOnce(text, ':'))),
    ShmSize: bytes('shm-size'),
    Sysctls: keyValues(flags.list('sysctl')),
    UTSMode: flags.text('uts'),
    Ulimits: flags.list('ulimit').map(parseUlimit),
    Mounts: flags.list('mount').map(parseMount),
    MemorySwappiness: flags.number('memory-swappiness'),
    OomKillDisable: flags.on('oom-kill-disable'),
    OomScoreAdj: flags.number('oom-score-adj'),
    PidsLimit: flags.number('pids-limit'),
    CpuPeriod: flags.number('cpu-period'),
    CpuQuota: flags.number('cpu-quota'),
    CpuShares: flags.number('cpu-shares'),
    CpusetCpus: flags.text('cpuset-cpus'),
    CpusetMems: flags.text('cpuset-mems'),
    NanoCpus: flags.changed('cpus') ? parseDecimal(flags.text('cpus')) : 0,
    Memory: bytes('memory'),
    MemoryReservation: bytes('memory-reservation'),
    MemorySwap: swap === '' ? 0 : swap === '-1' ? -1 : parseBytes(swap),
    VolumeDriver: flags.text('volume-driver'),
    VolumesFrom: flags.list('volumes-from'),
    Init: flags.choice('init'),
  };
}

const splitOnce = (text: string, by: string): [string, string] => {
  const at = text.indexOf(by);
  return at < 0 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)];
};
const withProtocol = (port: string): string => (port.includes('/') ? port : `${port}/tcp`);

/** Parses `--volume`. A path alone is an anonymous volume, and a relative source is resolved here. */
function volumes(list: readonly string[]): { anonymous: string[]; binds: string[] } {
  const anonymous = list.filter((text) => !text.includes(':'));
  const binds = list
    .filter((text) => text.includes(':'))
    .map((text) => {
      const [source, rest] = splitOnce(text, ':');
      return `${/^\.{1,2}(\/|$)/.test(source) ? resolve(source) : source}:${rest}`;
    });
  return { anonymous, binds };
}

/** Parses `--publish`: `[[address:]host:]container[/protocol]`, with ports or ranges. @throws CommandError. */
export function portBindings(list: readonly string[]): Record<string, PortBinding[]> {
  const bindings: Record<string, PortBinding[]> = {};
  for (const text of list) {
    const [ports, protocol] = splitOnce(text, '/');
    const match = /^(?:(?:(\[[^\]]+\]|[\d.]*):)?([\d-]*):)?([\d-]+)$/.exec(ports);
    if (!match) throw new CommandError(`invalid containerPort: ${text}`);
    const [, address = '', host = '', container = ''] = match;
    const targets = range(container, text);
    const sources = host === '' ? [] : range(host, text);
    if (targets.length > 1 && sources.length > 0 && sources.length !== targets.length) {
      throw new CommandError(`invalid ranges specified for container and host Ports: ${container} and ${host}`);
    }
    for (const [index, target] of targets.entries()) {
      const HostPort = targets.length === 1 ? host : String(sources[index] ?? '');
      const key = `${target}/${protocol || 'tcp'}`;
      bindings[key] = [...(bindings[key] ?? []), { HostIp: address.replace(/^\[|\]$/g, ''), HostPort }];
    }
  }
  return bindings;
}

function range(text: string, whole: string): number[] {
  const [first = '', last = first] = text.split('-');
  const [from, to] = [Number(first), Number(last)];
  if (!/^\d+$/.test(first) || !/^\d+$/.test(last) || to < from || to > 65_535) {
    throw new CommandError(`invalid port range: ${whole}`);
  }
  return Array.from({ length: to - from + 1 }, (_none, index) => from + index);
}

export function parseDevice(text: string): Device {
  try {
    return readDevice(text);
  } catch (cause) {
    throw new CommandError(errorText(cause), 1, { cause });
  }
}

/** Parses a limit of a block device: `PATH:VALUE`. */
function ofDevice(text: string, name: 'rate' | 'weight', parse: (value: string) => number) {
  const [Path, value] = splitOnce(text, ':');
  if (!Path.startsWith('/dev/') || value === '') throw new CommandError(`bad format for path: ${text}`);
  const number = parse(value);
  if (!Number.isInteger(number) || number < 0) throw new CommandError(`invalid ${name} for device: ${text}`);
  return { Path, Rate: number };
}

export function restartPolicy(text: string): RestartPolicy {
  const [Name, count] = splitOnce(text, ':');
  if (count !== '' && !/^\d+$/.test(count)) throw new CommandError('maximum retry count must be an integer');
  return { Name, MaximumRetryCount: Number(count || '0') };
}

/** The daemon does not know `systempaths=unconfined`: clients send empty lists of paths instead. */
function security(options: readonly string[]): HostConfig {
  const others = options.filter((option) => option !== 'systempaths=unconfined');
  return {
    SecurityOpt: others.map(securityOption),
    ...(others.length < options.length && { MaskedPaths: [], ReadonlyPaths: [] }),
  };
}

/** Replaces `seccomp=<file>` by the file's JSON. */
function securityOption(option: string): string {
  const [name, value] = splitOnce(option, '=');
  if (name !== 'seccomp' || ['unconfined', 'builtin'].includes(value)) return option;
  try {
    return `seccomp=${JSON.stringify(parseJson(decodeText(readLimited(value, inputLimits.settings))))}`;
  } catch (cause) {
    throw new CommandError(`opening seccomp profile (${value}) failed: ${errorText(cause)}`, 1, { cause });
  }
}

interface NetworkFlag {
  readonly name: string;
  readonly aliases: readonly string[];
  readonly ip: string;
  readonly ip6: string;
  readonly mac: string;
  /** Members of EndpointSettings that only the long syntax has. */
  readonly more: EndpointSettings;
}

/** Parses `--network`: `name`, or `name=…,alias=…,ip=…,ip6=…,mac-address=…,gw-priority=…,driver-opt=…`. */
function networkOf(text: string): NetworkFlag {
  if (!/(^|,)name=/.test(text)) return { name: text, aliases: [], ip: '', ip6: '', mac: '', more: {} };
  const fields = text.split(',').map((field) => splitOnce(field, '='));
  const values = (key: string): string[] => fields.filter(([name]) => name === key).map(([, value]) => value);
  const [name = ''] = values('name');
  const [ip = ''] = values('ip');
  const [ip6 = ''] = values('ip6');
  const [mac = ''] = values('mac-address');
  const [priority] = values('gw-priority');
  if (priority !== undefined && !/^-?\d+$/.test(priority)) throw new CommandError(`invalid gw-priority: ${priority}`);
  const DriverOpts = keyValues(values('driver-opt'));
  const more = {
    ...(priority !== undefined && { GwPriority: Number(priority) }),
    ...(Object.keys(DriverOpts).length > 0 && { DriverOpts }),
  };
  return { name, aliases: values('alias'), ip, ip6, mac, more };
}

/** `--ip`, `--ip6` and `--network-alias` apply to the first network. */
function endpoints(flags: Flags): Record<string, EndpointSettings> {
  const aliases = flags.list('network-alias');
  const given = flags.list('network').map(networkOf);
  const named = given.length > 0 ? given : flags.changed('ip') || flags.changed('ip6') ? [networkOf('default')] : [];
  return Object.fromEntries(
    named.map(({ name, aliases: own, ip, ip6, mac, more }, index) => {
      const IPv4Address = ip || (index === 0 ? flags.text('ip') : '');
      const IPv6Address = ip6 || (index === 0 ? flags.text('ip6') : '');
      const wanted = { ...(IPv4Address && { IPv4Address }), ...(IPv6Address && { IPv6Address }) };
      const settings: EndpointSettings = {
        ...(Object.keys(wanted).length > 0 && { IPAMConfig: wanted }),
        Aliases: [...own, ...(index === 0 ? aliases : [])],
        MacAddress: mac,
        ...more,
      };
      return [name, settings];
    }),
  );
}

function healthcheckOf(flags: Flags): Healthcheck | undefined {
  const given = ['cmd', 'interval', 'retries', 'start-interval', 'start-period', 'timeout'].some((name) =>
    flags.changed(`health-${name}`),
  );
  if (flags.on('no-healthcheck')) {
    if (given) throw new CommandError('--no-healthcheck conflicts with --health-* options');
    return { Test: ['NONE'] };
  }
  if (!given) return undefined;
  const duration = (name: string): number => (flags.changed(name) ? parseDuration(flags.text(name)) : 0);
  return {
    ...(flags.text('health-cmd') !== '' && { Test: ['CMD-SHELL', flags.text('health-cmd')] }),
    Interval: duration('health-interval'),
    Timeout: duration('health-timeout'),
    StartPeriod: duration('health-start-period'),
    StartInterval: duration('health-start-interval'),
    Retries: flags.number('health-retries'),
  };
}
