/** The part of each Session message that is about the data path. */
import type { SessionMessage } from '../../../../base/swarmkit/gen/dispatcher_pb.js';
import type { Cluster } from '../../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction } from '../../../store/index.ts';
import { wireguardNodes } from '../wireguard.ts';
import { currentPath, runningChange } from './paths.ts';
import { isEncrypted, sharedNetworks } from './shared-networks.ts';

export function dataPathSettings(
  tx: ReadTransaction,
  cluster: Cluster,
): Pick<SessionMessage, 'tunnel' | 'dataPath' | 'dataPathChange' | 'hasChosenVxlan'> {
  const change = runningChange(tx);
  const hasTunnels = cluster.wireguard || change?.from?.wireguard || change?.to?.wireguard;
  const shared = Object.fromEntries(sharedNetworks(tx).map((network) => [network.id, isEncrypted(network)]));
  const dataPath = { ...currentPath(cluster), sharedNetworks: shared };
  return {
    tunnel: hasTunnels ? wireguardNodes(tx) : [],
    dataPath,
    dataPathChange: change,
    hasChosenVxlan: cluster.hasChosenVxlan,
  };
}
