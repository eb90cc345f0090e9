/** Admits connections to the flow cache, and forgets those whose end the programs have not seen. */
import { type BpfMap, type Conntrack, type ConntrackFlow, hasCode } from '@skein/netlink';
import { sweep } from '../programs/index.ts';
import { decodeEnds, endsKey, flowValue } from './records.ts';

const IPPROTO_TCP = 6;

const reversed = ({ source, destination, sourcePort, destinationPort }: ConntrackFlow): ConntrackFlow => ({
  source: destination,
  destination: source,
  sourcePort: destinationPort,
  destinationPort: sourcePort,
});

/**
 * Takes only connections that a client has opened to a translated port. Those that the cache has no room for stay outside.
 * @param key the client's packets, as they arrive.
 */
export function admit(flows: BpfMap, conntrack: Conntrack, key: Uint8Array): void {
  const entry = conntrack.find(IPPROTO_TCP, decodeEnds(key));
  if (entry === undefined || entry.hasHelper || !endsKey(entry.original).equals(key)) return;
  if (!conntrack.acceptAnyWindow(entry)) return;
  try {
    flows.setAll([
      [key, flowValue(reversed(entry.reply))],
      [endsKey(entry.reply), flowValue(reversed(entry.original))],
    ]);
  } catch (error) {
    flows.delete(key);
    if (hasCode(error, 'E2BIG')) return;
    throw error;
  }
  // The client may have closed the connection meanwhile, and opened another one with the same ports.
  conntrack.acceptAnyWindow(entry);
}

/** Deletes the flows that conntrack has forgotten. */
export function forgetUntracked(flows: BpfMap, conntrack: Conntrack, isStopped: () => boolean): Promise<void> {
  return sweep(flows, (key) => conntrack.find(IPPROTO_TCP, decodeEnds(key)) === undefined, isStopped);
}
