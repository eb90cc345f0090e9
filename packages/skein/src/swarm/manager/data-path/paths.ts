/** The cluster's data path, as nodes and users see it. */
import { create } from '@bufbuild/protobuf';
import type { SessionMessage } from '../../../base/swarmkit/gen/dispatcher_pb.js';
import {
  type Cluster,
  type DataPath,
  type DataPathChange,
  DataPathSchema,
  type Node,
  DataPathChange_Phase as Phase,
} from '../../../base/swarmkit/gen/objects_pb.js';
import type { ReadTransaction } from '../../store/index.ts';
import { wireguardNodes } from '../wireguard.ts';

const defaultPort = 4789;

export const currentPath = (cluster: Pick<Cluster, 'wireguard' | 'vxlanUdpPort' | 'dataPathMtu'>): DataPath =>
  create(DataPathSchema, {
    wireguard: cluster.wireguard,
    port: cluster.vxlanUdpPort || defaultPort,
    mtu: cluster.dataPathMtu,
  });

export const runningChange = ({ dataPathChange: change }: Cluster): DataPathChange | undefined =>
  change?.phase === Phase.DONE || change?.phase === Phase.FAILED ? undefined : change;

/** @returns the part of each Session message that is about the data path. */
export function dataPathSettings(
  tx: ReadTransaction,
  cluster: Cluster,
): Pick<SessionMessage, 'tunnel' | 'dataPath' | 'dataPathChange'> {
  const change = runningChange(cluster);
  const hasTunnels = cluster.wireguard || change?.from?.wireguard || change?.to?.wireguard;
  return { tunnel: hasTunnels ? wireguardNodes(tx) : [], dataPath: currentPath(cluster), dataPathChange: change };
}

/** `WireGuard on UDP 4789`. */
export const pathName = (path: DataPath | undefined): string =>
  `${path?.wireguard ? 'WireGuard' : 'VXLAN'} on UDP ${path?.port}`;

export const hostName = ({ id, description }: Node): string => description?.hostname || id;
