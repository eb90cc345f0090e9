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
import type { ReadTransaction } from '../../../store/index.ts';

const defaultPort = 4789;

export const currentPath = (cluster: Pick<Cluster, 'wireguard' | 'vxlanUdpPort' | 'dataPathMtu'>): DataPath =>
  create(DataPathSchema, {
    wireguard: cluster.wireguard,
    port: cluster.vxlanUdpPort || defaultPort,
    mtu: cluster.dataPathMtu,
  });

/** @returns the change under way, or the last one. */
export const lastChange = (tx: ReadTransaction): DataPathChange | undefined => tx.rows('dataPathChange')[0];

export const runningChange = (tx: ReadTransaction): DataPathChange | undefined =>
  tx.rows('dataPathChange').find(({ phase }) => phase !== Phase.DONE && phase !== Phase.FAILED);

export const staysInWireguard = (tx: ReadTransaction): boolean =>
  tx.list('cluster').some(({ wireguard }) => wireguard) && runningChange(tx)?.to?.wireguard !== false;

/** `WireGuard on UDP 4789`. */
export const pathName = (path: DataPath | undefined): string =>
  `${path?.wireguard ? 'WireGuard' : 'VXLAN'} on UDP ${path?.port}`;

export const hostName = ({ id, description }: Node): string => description?.hostname || id;
