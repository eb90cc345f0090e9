/** Recognizes probes and their replies in captured frames. Pure. */
import { type CapturedFrame, decodeFrame, type Layer, markOf, type ProbeMarks, probeOf } from '@skein/netlink';
import type { Sighting } from '../model/trace.ts';

const ethernetHeader = 14;

export interface MarkedFrame {
  /** Number of the probe. */
  readonly index: number;
  readonly way: Sighting['way'];
  readonly vtep?: readonly [source: string, destination: string] | undefined;
  readonly vni?: number | undefined;
  readonly size: number;
  readonly source: string;
}

type IpLayer = Extract<Layer, { readonly type: 'ipv4' | 'ipv6' }>;
const isIp = (layer: Layer): layer is IpLayer => layer.type === 'ipv4' || layer.type === 'ipv6';

// RFC 9293 section 3.1
const RST = 4;

/**
 * @param end if set, only packets from or to this address count.
 * @returns undefined for other frames.
 */
export function markedFrame(
  frame: Pick<CapturedFrame, 'data' | 'length'>,
  marks: ProbeMarks,
  options: { readonly end?: string; readonly vxlanPort?: number } = {},
): MarkedFrame | undefined {
  const { end, vxlanPort = 0 } = options;
  const layers = decodeFrame(frame.data, { vxlanPort });
  const tcp = layers.findLast((layer) => layer.type === 'tcp');
  const inner = layers.findLast(isIp);
  if (tcp === undefined || inner === undefined) return undefined;
  if (end !== undefined && inner.source !== end && inner.destination !== end) return undefined;
  const sent = probeOf(marks, tcp.sequence);
  const index = sent ?? probeOf(marks, tcp.acknowledgement);
  if (index === undefined) return undefined;
  // A reset that answers an ACK has the probe's own number. The source's reset of a connection has the next one.
  const isReset = (tcp.flags & RST) !== 0 && tcp.sequence === markOf(marks, index);
  const outer = layers.find(isIp);
  const tunnel = layers.find((layer) => layer.type === 'vxlan');
  return {
    index,
    way: sent === undefined || isReset ? 'back' : 'there',
    size: frame.length - ethernetHeader,
    source: inner.source,
    ...(tunnel && outer && { vni: tunnel.vni, vtep: [outer.source, outer.destination] as const }),
  };
}
