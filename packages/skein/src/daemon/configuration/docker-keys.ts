/** Keys of dockerd's daemon.json without an effect in Skein: accepted for the values that change nothing, or rejected. */
import * as z from 'zod';

export type DockerKey =
  /** Accepted for the values of `schema`, for the reason in `note`. */
  | { readonly state: 'harmless'; readonly schema: z.ZodType; readonly note: string }
  /** `note` says what to do instead. */
  | { readonly state: 'rejected'; readonly note: string };

const harmless = (schema: z.ZodType, note: string): DockerKey => ({ state: 'harmless', schema, note });
const rejected = (note: string): DockerKey => ({ state: 'rejected', note });
/** One value works as in dockerd; with any other the key is refused. */
const only = (value: boolean | string | number, note: string): DockerKey =>
  harmless(z.literal(value, { error: `only ${JSON.stringify(value)} is supported: ${note}` }), note);

const oneNamespace = "plugins share the containers' namespace";
const noPlugins = 'Skein has only volume plugins';
const defaultBridge =
  'create a network with this setting (`docker network create`) and use it instead of the default one';
const realTime = 'common kernels have no real-time groups';

export const dockerKeys: Readonly<Record<string, DockerKey>> = {
  'allow-direct-routing': only(false, 'published ports are open on the host only'),
  'allow-nondistributable-artifacts': harmless(z.array(z.string()), 'dockerd ignores it as well since version 28'),
  'api-cors-header': rejected('put a proxy in front of the API; dockerd 28 has removed the key'),
  'authorization-plugins': rejected(noPlugins),
  bip6: rejected(defaultBridge),
  bridge: rejected('Skein creates the default network itself; set its subnet with `bip`'),
  'bridge-accept-fwmark': rejected(
    'create networks with the option `com.docker.network.bridge.trusted_host_interfaces`',
  ),
  builder: rejected('BuildKit keeps its default limits; `docker builder prune` removes the cache of builds'),
  'containerd-namespace': rejected('Skein uses the namespace `skein`'),
  'containerd-plugin-namespace': rejected(oneNamespace),
  'containerd-plugins-namespace': rejected(oneNamespace),
  'cpu-rt-period': rejected(realTime),
  'cpu-rt-runtime': rejected(realTime),
  'cri-containerd': only(false, "run Kubernetes' containerd separately"),
  'default-gateway': rejected(defaultBridge),
  'default-gateway-v6': rejected(defaultBridge),
  'default-init': rejected('install the package tini'),
  'default-network-opts': rejected('give the options to `docker network create`'),
  'deprecated-key-path': harmless(z.string(), 'dockerd ignores it as well'),
  'exec-opts': harmless(
    z.array(z.literal('native.cgroupdriver=cgroupfs', { error: 'only native.cgroupdriver=cgroupfs is supported' })),
    '`native.cgroupdriver=cgroupfs` is what Skein does',
  ),
  experimental: harmless(z.boolean(), 'Skein has no experimental features'),
  features: harmless(
    z.strictObject({
      buildkit: z.boolean().optional(),
      cdi: z.literal(true).optional(),
      'containerd-snapshotter': z.literal(true).optional(),
    }),
    'images are always in containerd, CDI is always on, and the client decides about BuildKit',
  ),
  'firewall-backend': only('nftables', 'Skein writes nftables rules'),
  'fixed-cidr': rejected(defaultBridge),
  'fixed-cidr-v6': rejected(defaultBridge),
  'host-gateway-ip': rejected('`host-gateway` is the address of the default network'),
  'host-gateway-ips': rejected('`host-gateway` is the address of the default network'),
  icc: only(true, defaultBridge),
  'init-path': rejected('install the package tini'),
  ip: only('0.0.0.0', 'name the address when you publish a port, as in `-p 127.0.0.1:80:80`'),
  'ip-forward': only(true, 'containers reach nothing without it'),
  'ip-masq': only(true, defaultBridge),
  ip6tables: only(true, 'Skein needs its rules'),
  iptables: only(true, 'Skein needs its rules, which are in nftables and leave others alone'),
  ipv6: only(false, 'create a network with `docker network create --ipv6`'),
  'live-restore': harmless(z.boolean(), 'containers always keep running while the daemon restarts, also in a swarm'),
  'log-format': only('json', 'the log has one JSON object a line'),
  'max-concurrent-uploads': harmless(z.int().min(0), 'a push sends one layer after the other'),
  'min-api-version': rejected('Skein serves all versions since 1.24'),
  'network-control-plane-mtu': harmless(z.int(), 'gossip fits its packets to the path'),
  'network-diagnostic-port': rejected('ask the API for /skein/gossip'),
  'nri-opts': rejected(noPlugins),
  'oom-score-adjust': rejected('set OOMScoreAdjust in the systemd unit'),
  'raw-logs': harmless(z.boolean(), 'the log has no colours'),
  'resolv-conf': rejected('set `dns`, `dns-search` and `dns-opts`'),
  rootless: only(false, 'Skein needs root'),
  'selinux-enabled': only(false, 'Skein sets no SELinux labels'),
  'shutdown-timeout': harmless(z.int(), 'containers keep running while the daemon is down'),
  'storage-driver': harmless(
    z.enum(['overlay2', 'overlayfs', ''], { error: 'only overlay2 is supported' }),
    'Skein always uses overlayfs',
  ),
  'storage-opts': rejected('limit volumes with the options of a file system'),
  'swarm-default-advertise-addr': rejected('give --advertise-addr to `docker swarm init` and `docker swarm join`'),
  'swarm-raft-heartbeat-tick': rejected('the heartbeat is fixed; `swarm-raft-election-tick` sets the election timeout'),
  'userland-proxy': harmless(z.boolean(), 'Skein runs no proxy program for published ports'),
  'userland-proxy-path': harmless(z.string(), 'Skein runs no proxy program'),
  'userns-remap': rejected('Skein has no user namespaces; run services as another user with `--user`'),
};
