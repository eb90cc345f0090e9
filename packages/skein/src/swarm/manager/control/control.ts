import { checkWebhook, putWebhook } from '../timeline/index.ts';
import { clusterControl } from './cluster.ts';
import { drainControl } from './drains.ts';
import { grantControl } from './grants.ts';
import { httpsControl } from './https.ts';
import { find } from './lookup.ts';
import { networkLabelControl } from './network-labels.ts';
import { networkControl } from './networks.ts';
import { nodeControl } from './nodes.ts';
import type { ControlOptions } from './options.ts';
import { payloadControl } from './payloads.ts';
import { rebalanceControl } from './rebalance.ts';
import { serviceControl } from './services.ts';
import type { Control } from './types.ts';
import { vacateControl } from './vacating.ts';
import { VolumeControl } from './volumes.ts';

/** Creates the control for a store. The loops (startManagerLoops) act on what it writes. */
export function createControl(options: ControlOptions): Control {
  const volumes = new VolumeControl(options);
  return {
    store: options.store,
    ...clusterControl(options),
    ...grantControl(options),
    ...httpsControl(options),
    recorder: options.recorder,
    setWebhook: (address) => {
      checkWebhook(address);
      options.store.update((tx) => putWebhook(tx, address));
    },
    ...nodeControl(options),
    ...networkControl(options),
    ...networkLabelControl(options),
    ...serviceControl(options),
    findTask: (reference) => options.store.view((tx) => find(tx, 'task', reference)),
    orderedImages: (nodeId) => options.orders?.of(nodeId).flatMap(({ container }) => container ?? []) ?? [],
    ...payloadControl(options),
    ...rebalanceControl(options),
    volumes,
    drains: drainControl(options, volumes),
    vacating: vacateControl(options),
  };
}
