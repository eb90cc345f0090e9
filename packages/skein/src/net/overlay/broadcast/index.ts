/**
 * Networks with `skein.broadcast=true`: broadcast and multicast frames, including ARP and neighbour discovery, are copied to
 * every host of the subnet. So an address that a container adds needs no record.
 */

import { skeinLabels } from '../../../base/labels/index.ts';
import type { OverlayNetwork } from '../types.ts';

export { floodMac, reconcileFloodRows } from './rows.ts';
export { ensureFloodRules } from './rules.ts';

export const carriesBroadcast = ({ labels, ingress }: OverlayNetwork): boolean =>
  labels[skeinLabels.broadcast.key] === 'true' && !ingress;
