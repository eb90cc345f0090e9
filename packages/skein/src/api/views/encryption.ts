/** How overlay networks are encrypted, for GET /info and GET /networks/{id}. */
import type * as api from '../../base/engine-api/index.ts';
import type { EncryptionReport } from '../../net/overlay/types.ts';
import type { Engine } from '../types.ts';
import { type NetworkView, networkViews } from './network.ts';

const hourMs = 3_600_000;
/** Ages below this are shown in seconds. */
const shortMs = 300_000;

/** @returns whether a network with these options is encrypted. As in Docker, the value does not count. */
export const asksForEncryption = (driver: string, options: Readonly<Record<string, string>> | null): boolean =>
  driver === 'overlay' && options !== null && 'encrypted' in options;

/** How the packets of a network are encrypted between nodes. */
interface Encryption {
  readonly protocol: 'ESP' | 'WireGuard';
  readonly cipher: string;
  /** Undefined without keys: no manager has sent any, or there is no other node. */
  readonly keySince: Date | undefined;
}

/** @returns undefined for a network that is not encrypted. */
function encryptionOf(
  { tunnels, keySince }: EncryptionReport,
  { Driver, Options }: NetworkView,
): Encryption | undefined {
  if (Driver !== 'overlay') return undefined;
  if (tunnels !== undefined) {
    const times = tunnels.flatMap((tunnel) => tunnel.keySince?.getTime() ?? []);
    const oldest = times.length > 0 ? new Date(Math.min(...times)) : undefined;
    return { protocol: 'WireGuard', cipher: 'ChaCha20-Poly1305', keySince: oldest };
  }
  return asksForEncryption(Driver, Options ?? null) ? { protocol: 'ESP', cipher: 'AES-128-GCM', keySince } : undefined;
}

/** @returns a member of Skein's own for an encrypted network, and nothing for others. */
export function encryptionDetails(engine: Engine, view: NetworkView): Pick<api.Network, 'Encryption'> {
  const { protocol, cipher, keySince } = encryptionOf(engine.networking.encryption(), view) ?? {};
  if (protocol === undefined) return {};
  return { Encryption: { Protocol: protocol, Cipher: cipher, KeySince: keySince?.toISOString() } };
}

/** @returns a line of `docker info` for each encrypted network, in the form of its security options. */
export function encryptionOptions(engine: Engine): string[] {
  // It asks the kernel, so once for all networks.
  const report = engine.networking.encryption();
  return networkViews(engine).flatMap((view) => {
    const encryption = encryptionOf(report, view);
    if (encryption === undefined) return [];
    const { protocol, cipher, keySince } = encryption;
    return `name=network ${view.Name}: ${protocol} with ${cipher}; ${keySince ? `key in use for ${ageOf(keySince)}` : 'no key yet'}`;
  });
}

/** @returns `5 h`, or `90 s` for WireGuard's short-lived keys. */
function ageOf(since: Date): string {
  const milliseconds = Math.max(0, Date.now() - since.getTime());
  return milliseconds < shortMs ? `${Math.floor(milliseconds / 1000)} s` : `${Math.floor(milliseconds / hourMs)} h`;
}
