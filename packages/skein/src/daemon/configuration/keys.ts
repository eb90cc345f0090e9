/** The keys of daemon.json that have an effect, with their flags. */
import { isIP } from 'node:net';
import * as z from 'zod';
import { addressPool, bytes, goObject, keyValues, runtimeOf, ulimitOf } from './values.ts';

/** One key. `Value` is what the daemon gets. */
export interface Key<Value = unknown> {
  /** In the notation of the command line's flag tables, such as `-H, --host list`. */
  readonly flag: string;
  readonly schema: z.ZodType<Value>;
  readonly initial: Value;
  readonly meaning: string;
  /** Whether SIGHUP applies a new value, as in dockerd. */
  readonly reloads: boolean;
  /** Combines the texts of a flag that may be repeated; the default is a list. */
  readonly combine?: ((texts: readonly string[]) => unknown) | undefined;
}

interface Extras {
  readonly reloads?: true;
  readonly combine?: (texts: readonly string[]) => unknown;
}

function key<Value>(
  flag: string,
  schema: z.ZodType<Value>,
  initial: Value,
  meaning: string,
  { reloads, combine }: Extras = {},
): Key<Value> {
  return { flag, schema, initial, meaning, reloads: reloads === true, combine };
}

/** A key without a default. */
const optional = <Value>(flag: string, schema: z.ZodType<Value>, meaning: string, extras?: Extras) =>
  key<Value | undefined>(flag, schema.optional(), undefined, meaning, extras);

const text = z.string().min(1);
const path = text.startsWith('/', { error: 'must be an absolute path' });
const mode = z.enum(['auto', 'off'], { error: 'must be "auto" or "off"' });
const count = z.int().min(0);
const address = text.refine((value) => isIP(value) !== 0, { error: 'is not an IP address' });
const subnet = text.refine(isSubnet, { error: 'is not a subnet such as 172.26.0.0/16' });
const proxy = text.refine((value) => /^https?:$/.test(URL.parse(value)?.protocol ?? ''), {
  error: 'must be a URL such as http://proxy.example.com:3128',
});
const mirror = text.refine(isMirror, {
  error: 'must be a URL without user, query and fragment, such as https://mirror.example.com',
});
const endpoint = text.refine(isEndpoint, { error: 'must be an address and a port, such as 127.0.0.1:9323' });
const label = text.refine((value) => /^[^=\s]+(=|$)/.test(value), { error: 'must be formatted as key=value' });
const device = text.regex(/^(?:\*|(?:\/|[\w.-]+\/[\w.-]+=)[^*]*\*?)$/, {
  error: 'must be an absolute path or a CDI name, with * only at its end',
});
const ulimit = goObject({ Name: text.optional(), Soft: z.int(), Hard: z.int() });
const noArguments = z
  .array(z.string())
  .max(0, { error: 'use the path of a script that adds the arguments' })
  .optional();
/** `nvidia-ctk runtime configure` writes empty arguments. */
const runtime = z.strictObject({ path: text, args: noArguments, runtimeArgs: noArguments });
const levels = ['trace', 'debug', 'info', 'warn', 'error', 'fatal'] as const;

export const cdiDirectories = ['/etc/cdi', '/var/run/cdi'];

export type AddressPool = z.output<typeof addressPool>;

export const keys = {
  'cdi-spec-dirs': key(
    '--cdi-spec-dir list',
    z.array(path),
    cdiDirectories,
    'Directory with descriptions of CDI devices, such as GPUs',
  ),
  'cgroup-parent': optional('--cgroup-parent string', path, 'Parent cgroup for all containers'),
  'connect-time': key(
    '--connect-time string',
    mode,
    'auto',
    'Load-balance virtual IPs at connect() with BPF ("auto" uses it if the kernel supports it, "off")',
  ),
  containerd: optional(
    '--containerd string',
    path,
    'Socket of a running containerd (by default the daemon starts its own)',
  ),
  'data-root': key('--data-root string', path, '/var/lib/skein', 'Root directory of persistent state'),
  debug: key('-D, --debug', z.boolean(), false, 'Enable debug mode (same as --log-level debug)', { reloads: true }),
  'disk-cleanup': key(
    '--disk-cleanup',
    z.boolean(),
    true,
    'Remove build cache, and unused images that a registry has, when the disk is almost full',
    { reloads: true },
  ),
  'exec-root': key(
    '--exec-root string',
    path,
    '/run/skein',
    'Root directory of runtime state, such as sockets and namespaces',
  ),
  'fast-path': key(
    '--fast-path string',
    z.enum(['auto', 'clsact', 'off'], { error: 'must be "auto", "clsact" or "off"' }),
    'auto',
    'Forward containers\' TCP and UDP with BPF, bypassing the bridges ("auto" attaches the programs with tcx or, before Linux 6.6, with clsact; "clsact"; "off")',
  ),
  'flow-cache': key(
    '--flow-cache',
    z.boolean(),
    true,
    'Let busy TCP connections of published ports bypass the firewall for 100 ms at a time',
    { reloads: true },
  ),
  flows: key(
    '--flows string',
    mode,
    'auto',
    'Count the traffic between services with BPF, for "skein flows" ("auto" uses it if the kernel supports it, "off")',
  ),
  group: key('-G, --group string', text, 'docker', 'Group of the unix sockets'),
  'host-cgroup': key(
    '--host-cgroup string',
    path,
    '/',
    'Cgroup of all processes on this host, for several daemons on one machine',
  ),
  hosts: key(
    '-H, --host list',
    z.array(text).min(1),
    ['unix:///run/skein.sock'],
    'Daemon socket to listen on (default unix:///run/skein.sock)',
  ),
  'ip-forward-no-drop': key(
    '--ip-forward-no-drop',
    z.boolean(),
    false,
    'Do not drop packets between other networks of the host when turning on IP forwarding',
  ),
  labels: key('--label list', z.array(label), [], 'Add a label to the daemon ("key=value")', { reloads: true }),
  'limit-docker-socket': key(
    '--limit-docker-socket',
    z.boolean(),
    true,
    "Do not serve Skein's own routes at /run/docker.sock",
    { reloads: true },
  ),
  'log-level': key(
    '-l, --log-level string',
    z.preprocess(
      (value) => (typeof value === 'string' ? value.toLowerCase() : value),
      z.enum(levels, { error: `must be one of ${levels.join(', ')}` }),
    ),
    'info',
    'Minimum log level ("debug", "info", "warn", "error", "fatal")',
  ),
  'metrics-addr': optional(
    '--metrics-addr string',
    endpoint,
    'Address and port to serve metrics for Prometheus on, such as 127.0.0.1:9323 (without authentication)',
  ),
  'node-generic-resources': key(
    '--node-generic-resource list',
    z.array(text),
    [],
    'Advertise a resource that services can reserve ("SSD=3" or "gpu=UUID1")',
  ),
  pidfile: optional('-p, --pidfile string', path, 'Path to use for the daemon PID file'),
  'report-as-docker': key(
    '--report-as-docker',
    z.boolean(),
    true,
    "Give other programs Docker's version, and the names and files that monitors look for",
    { reloads: true },
  ),
  'service-devices': key(
    '--service-device list',
    z.array(device),
    [],
    'Device that services may use on this node ("/dev/dri", "/dev/ttyUSB*", "nvidia.com/gpu=*")',
  ),
  'service-privileged': key('--service-privileged', z.boolean(), false, 'Let services run privileged on this node'),
  'swarm-raft-election-tick': key(
    '--swarm-raft-election-tick int',
    z.int().min(2).max(50),
    4,
    'Seconds without a word from the leader before the managers elect another one (2 to 50)',
  ),
  'swarm-etcd-quota': optional(
    '--swarm-etcd-quota bytes',
    bytes.refine((size) => size >= 8 * 1024 ** 2, { error: 'must be at least 8m' }),
    "Size from which a manager's etcd refuses changes (8g unless set)",
  ),

  'buildkit-address': optional(
    '--buildkit-address string',
    text
      .regex(/^(unix:\/\/\/.+|tcp:\/\/[^/]+:\d+)$/, { error: 'must be unix:///PATH or tcp://HOST:PORT' })
      .refine(URL.canParse),
    'A running BuildKit to build with, in place of one that the daemon starts',
  ),
  'buildkit-image': optional('--buildkit-image string', text, 'The image of BuildKit, if no buildkitd is installed'),

  tls: key('--tls', z.boolean(), false, 'Use TLS for TCP sockets (implied by --tlsverify)'),
  tlsverify: optional('--tlsverify', z.boolean(), 'Use TLS and accept only clients with a certificate of the CA'),
  tlscacert: optional('--tlscacert string', path, "File with the CA of clients' certificates"),
  tlscert: optional('--tlscert string', path, "File with the daemon's certificate"),
  tlskey: optional('--tlskey string', path, "File with the certificate's key"),

  'registry-mirrors': key('--registry-mirror list', z.array(mirror), [], 'Mirror of Docker Hub to ask first', {
    reloads: true,
  }),
  'insecure-registries': key(
    '--insecure-registry list',
    z.array(text),
    [],
    'Registry (host[:port] or subnet) to use without a valid certificate, or over plain HTTP',
    { reloads: true },
  ),
  'http-proxy': optional('--http-proxy string', proxy, 'Proxy for http:// registries'),
  'https-proxy': optional('--https-proxy string', proxy, 'Proxy for https:// registries'),
  'no-proxy': optional('--no-proxy string', text, 'Hosts, domains and subnets to reach without a proxy'),
  'max-concurrent-downloads': key(
    '--max-concurrent-downloads int',
    count,
    3,
    'Layers to download at the same time for each pull',
    { reloads: true },
  ),
  'max-download-attempts': key(
    '--max-download-attempts int',
    count,
    5,
    'Attempts to resume the download of a layer whose connection is lost',
    { reloads: true },
  ),

  'default-cgroupns-mode': optional(
    '--default-cgroupns-mode string',
    z.enum(['host', 'private']),
    'Default cgroup namespace of containers ("host", "private")',
  ),
  'default-ipc-mode': key(
    '--default-ipc-mode string',
    z.enum(['private', 'shareable']),
    'private',
    'Default IPC mode of containers ("private", "shareable")',
  ),
  'default-runtime': key('--default-runtime string', text, 'runc', 'OCI runtime of containers', { reloads: true }),
  'default-shm-size': key(
    '--default-shm-size string',
    bytes,
    64 * 1024 ** 2,
    'Default size of /dev/shm in containers, such as 64m',
  ),
  'default-stop-timeout': key(
    '--default-stop-timeout int',
    count,
    10,
    'Seconds between the stop signal and SIGKILL, unless the container says otherwise',
    { reloads: true },
  ),
  'default-ulimits': key(
    '--default-ulimit list',
    z.record(text, ulimit),
    {},
    'Default ulimit of containers ("nofile=1024:2048")',
    { combine: (texts) => Object.fromEntries(texts.map(ulimitOf)) },
  ),
  dns: key('--dns list', z.array(address), [], 'DNS server of containers'),
  'dns-opts': key('--dns-opt list', z.array(text), [], 'DNS option of containers'),
  'dns-search': key('--dns-search list', z.array(text), [], 'DNS search domain of containers'),
  init: key('--init', z.boolean(), false, 'Run an init in containers that forwards signals and reaps processes'),
  'log-driver': key('--log-driver string', text, 'json-file', 'Default log driver of containers'),
  'log-opts': key('--log-opt list', z.record(text, z.string()), {}, 'Default log option of containers ("key=value")', {
    combine: keyValues,
  }),
  'log-rotation': key(
    '--log-rotation',
    z.boolean(),
    true,
    'Limit the json-file log of a new container without max-size to 5 files of 20 MB',
    { reloads: true },
  ),
  'no-new-privileges': key(
    '--no-new-privileges',
    z.boolean(),
    false,
    'Keep processes in containers from gaining privileges',
  ),
  runtimes: key(
    '--add-runtime list',
    z.record(text, runtime),
    {},
    'Add an OCI runtime that works like runc ("name=/path")',
    { reloads: true, combine: (texts) => Object.fromEntries(texts.map(runtimeOf)) },
  ),
  'seccomp-profile': key(
    '--seccomp-profile string',
    text,
    'builtin',
    'Default seccomp profile of containers (a file, "builtin", "unconfined")',
  ),

  bip: optional('--bip string', subnet, 'Address and subnet of the default network, such as 172.26.0.1/16'),
  'default-address-pools': optional(
    '--default-address-pool list',
    z.array(addressPool).min(1),
    'Pool of subnets for bridge networks ("base=10.10.0.0/16,size=24")',
    { combine: (texts) => texts.map((pool) => keyValues(pool.split(','))) },
  ),
  mtu: key('--mtu int', z.int().min(68).max(65_535), 1500, 'MTU of the default network "bridge"'),
} as const;

export type Settings = {
  readonly [Name in keyof typeof keys]: (typeof keys)[Name] extends Key<infer Value> ? Value : never;
};

function isSubnet(value: string): boolean {
  const [base = '', length = ''] = value.split('/');
  return isIP(base) === 4 && /^\d+$/.test(length) && Number(length) <= 30;
}

function isEndpoint(value: string): boolean {
  const url = URL.parse(`tcp://${value}`);
  return url !== null && url.port !== '' && `${url.hostname}:${url.port}` === value;
}

function isMirror(value: string): boolean {
  const url = URL.parse(value);
  if (url === null || !['http:', 'https:'].includes(url.protocol)) return false;
  return url.username === '' && url.search === '' && url.hash === '';
}
