/** How this host reaches registries. */
export interface RegistrySettings {
  /** URLs of mirrors of Docker Hub, in the order in which they are asked. */
  readonly mirrors: readonly string[];
  /** `host`, `host:port` or subnets of registries that need no valid certificate and no TLS. */
  readonly insecure: readonly string[];
  /** Directories with one folder per registry, such as `certs.d/registry.example.com:5000/ca.crt`. */
  readonly certificateDirectories: readonly string[];
  readonly httpProxy?: string | undefined;
  readonly httpsProxy?: string | undefined;
  /** Comma-separated hosts, domains and subnets to reach without a proxy. */
  readonly noProxy?: string | undefined;
  /** Layers that a pull downloads at the same time. */
  readonly concurrentDownloads: number;
  /** Attempts to resume the download of a layer. */
  readonly downloadAttempts: number;
}

export const defaultRegistrySettings: RegistrySettings = {
  mirrors: [],
  insecure: [],
  certificateDirectories: ['/etc/skein/certs.d', '/etc/docker/certs.d'],
  concurrentDownloads: 3,
  downloadAttempts: 5,
};
