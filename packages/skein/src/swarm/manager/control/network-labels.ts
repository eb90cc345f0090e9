import { clone } from '@bufbuild/protobuf';
import { printable, rpcInvalid } from '../../../base/index.ts';
import { skeinLabels } from '../../../base/labels/index.ts';
import { type Network, NetworkSchema } from '../../../base/swarmkit/gen/objects_pb.js';
import { networkLabelProblems } from '../../spec/index.ts';
import { isOverlay, isProxyNetwork, networkName, predefinedLabel } from '../addresses/index.ts';
import { enforcesFrom } from '../addresses/policy.ts';
import { get } from './lookup.ts';
import type { ControlOptions } from './options.ts';
import { checkMembers, checkNetworkPolicy } from './policy.ts';
import type { Control } from './types.ts';

/** Nodes read these once, when they build the network. */
const fixedLabels = [skeinLabels.broadcast.key, skeinLabels.httpsNetwork.key, predefinedLabel];

export function networkLabelControl({ store }: ControlOptions): Pick<Control, 'relabelNetwork'> {
  return {
    relabelNetwork: (id, add, remove) =>
      store.update((tx) => {
        const stored = get(tx, 'network', id);
        const network = relabelled(stored, add, remove);
        checkNetworkPolicy(network, stored);
        if (enforcesFrom(network)) checkMembers(tx, stored);
        tx.update('network', network);
        return network;
      }),
  };
}

function relabelled(stored: Network, add: Readonly<Record<string, string>>, remove: readonly string[]): Network {
  const network = clone(NetworkSchema, stored);
  const annotations = network.spec?.annotations;
  const invalid = (text: string) => rpcInvalid(`network ${networkName(stored)}: ${text}`);
  if (annotations === undefined || !isOverlay(stored))
    throw invalid('only the labels of overlay networks can change: create the network again');
  if (isProxyNetwork(stored))
    throw invalid('its labels keep the applications behind the HTTPS proxy apart, and cannot change');
  const before = annotations.labels;
  const absent = remove.find((key) => !Object.hasOwn(before, key));
  if (absent !== undefined)
    throw invalid(`it has no label "${printable(absent)}": "skein network inspect" lists its labels`);
  if (Object.hasOwn(add, '')) throw invalid('a label has an empty key: write KEY=VALUE');
  annotations.labels = {
    ...Object.fromEntries(Object.entries(before).filter(([key]) => !remove.includes(key))),
    ...add,
  };
  const fixed = fixedLabels.find((key) => annotations.labels[key] !== before[key]);
  if (fixed !== undefined) throw invalid(`the label ${fixed} is fixed at creation: create the network again`);
  const known = new Set(stored.spec && networkLabelProblems(stored.spec));
  const problem = network.spec && networkLabelProblems(network.spec).find((each) => !known.has(each));
  if (problem !== undefined) throw invalid(problem);
  return network;
}
