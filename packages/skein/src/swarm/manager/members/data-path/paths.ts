/** The cluster's data path, as nodes and users see it. */
import { create } from '@bufbuild/protobuf';
import {
  type Cluster,
  type DataPath,
  type DataPathChange,
  DataPathSchema,
  type Node,
  DataPathChange_Phase as Phase,
} from '../../../../base/swarmkit/gen/objects_pb.js';

const defaultPort = 4789;

export const currentPath = (cluster: Pick<Cluster, 'wireguard' | 'vxlanUdpPort' | 'dataPathMtu'>): DataPath =>
  create(DataPathSchema, {
    wireguard: cluster.wireguard,
    port: cluster.vxlanUdpPort || defaultPort,
    mtu: cluster.dataPathMtu,
  });

export const runningChange = ({ dataPathChange: change }: Cluster): DataPathChange | undefined =>
  change?.phase === Phase.DONE || change?.phase === Phase.FAILED ? undefined : change;

export const staysInWireguard = (cluster: Cluster): boolean =>
  cluster.wireguard && runningChange(cluster)?.to?.wireguard !== false;

/** `WireGuard on UDP 4789`. */
export const pathName = (path: DataPath | undefined): string =>
  `${path?.wireguard ? 'WireGuard' : 'VXLAN'} on UDP ${path?.port}`;

export const hostName = ({ id, description }: Node): string => description?.hostname || id;
