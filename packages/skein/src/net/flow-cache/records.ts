/** The entries of the maps, as flow-cache.bpf.c declares them. */
import { type ConntrackFlow, formatAddress } from '@skein/netlink';
import { Bytes } from '../programs/index.ts';

const flowSize = 80;

const ends = ({ source, destination, sourcePort = 0, destinationPort = 0 }: ConntrackFlow): Bytes =>
  new Bytes().address(source).address(destination).port(sourcePort).port(destinationPort);

/** struct ends */
export const endsKey = (flow: ConntrackFlow): Buffer => ends(flow).done();

export function decodeEnds(key: Uint8Array): ConntrackFlow {
  const bytes = Buffer.from(key);
  return {
    source: formatAddress(key.slice(0, 4)),
    destination: formatAddress(key.slice(4, 8)),
    sourcePort: bytes.readUInt16BE(8),
    destinationPort: bytes.readUInt16BE(10),
  };
}

/** struct flow */
export const flowValue = (translated: ConntrackFlow): Buffer => ends(translated).done(flowSize);

export interface SettingsRecord {
  readonly isOn: boolean;
  readonly isAtPort: boolean;
  readonly idleMs: number;
  readonly repeatingMs: number;
  readonly entrance: number;
}

/** struct settings */
export const settingsValue = ({ isOn, isAtPort, idleMs, repeatingMs, entrance }: SettingsRecord): Buffer =>
  new Bytes().u32(Number(isOn)).u32(Number(isAtPort)).u32(idleMs).u32(repeatingMs).u32(entrance).done();
