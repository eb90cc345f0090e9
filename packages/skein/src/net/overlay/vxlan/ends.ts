/** This host's ends of the data path. There are two while the swarm changes it. Pure. */
import type { EspStage, OverlayNetwork, TunnelEnd, TunnelEnds } from '../types.ts';

/** Of all addresses inside WireGuard. A prefix for local use (RFC 4193): it exists only there, so it need not be unique. */
export const wireguardPrefix = 'fd73:6b65:696e';

/** The VNI for nft rules: its position after the start of the UDP header, in bits (RFC 7348 section 5). */
export const vniField = { payload: { base: 'th', offset: 96, len: 24 } } as const;

export const isInWireguard = ({ vtep }: Pick<TunnelEnd, 'vtep'>): boolean => vtep.startsWith(`${wireguardPrefix}:`);

/** WireGuard encrypts all networks, so none needs ESP there. */
export const usesEsp = (network: Pick<OverlayNetwork, 'encrypted'>, end: Pick<TunnelEnd, 'vtep'>): boolean =>
  network.encrypted && !isInWireguard(end);

type Encryptable = Pick<OverlayNetwork, 'id' | 'encrypted'>;

export const espStage = ({ id, encrypted }: Encryptable, { esp }: Pick<TunnelEnds, 'esp'>): EspStage =>
  esp?.[id] ?? (encrypted ? 'only' : 'off');

/** @returns the ends of one network without other members of the object, in a form that can be compared and stored. */
export function endsOf(network: Encryptable, { vtep, dataPathPort, pathMtu, spare, esp }: TunnelEnds): TunnelEnds {
  const stage = espStage(network, { esp });
  return {
    vtep,
    dataPathPort,
    ...(pathMtu !== undefined && { pathMtu }),
    ...(spare && { spare }),
    ...(stage !== espStage(network, {}) && { esp: { [network.id]: stage } }),
  };
}

/** @returns the network with the encryption that it sends with. */
export function asSent(network: OverlayNetwork, ends: TunnelEnds): OverlayNetwork {
  const encrypted = ['sends', 'only'].includes(espStage(network, ends));
  return encrypted === network.encrypted ? network : { ...network, encrypted };
}

export const bothEnds = (ends: TunnelEnds): TunnelEnd[] => (ends.spare ? [ends, ends.spare] : [ends]);

/** @returns the ends in the host's own namespace. */
export const plainEnds = (ends: TunnelEnds): TunnelEnd[] => bothEnds(ends).filter((end) => !isInWireguard(end));

/** @returns the VTEP to which this host sends. Records have that of the gossip's path, which may be the other one. */
export const sendingVtep = ({ spare }: TunnelEnds, vtep: string): string => spare?.vteps[vtep] ?? vtep;

/** @returns the VTEPs outside of WireGuard of the nodes to which this host sends at these. */
export function plainVteps(ends: TunnelEnds, vteps: ReadonlySet<string>): ReadonlySet<string> {
  if (!isInWireguard(ends)) return vteps;
  return new Set(
    Object.entries(ends.spare?.vteps ?? {}).flatMap(([plain, inside]) => (vteps.has(inside) ? plain : [])),
  );
}
