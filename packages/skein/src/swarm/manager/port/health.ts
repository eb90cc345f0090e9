import type { ServiceImpl } from '@connectrpc/connect';
import { RpcError } from '../../../base/index.ts';
import { type Health, HealthCheckResponse_ServingStatus } from '../../../base/swarmkit/gen/health_pb.js';

/** Services that raft peers ask for (swarmkit manager/health). */
const servingServices = ['', 'Raft'];

/** @returns the Health service. A server that answers is SERVING. */
export function healthService(): ServiceImpl<typeof Health> {
  return {
    check: ({ service }) => {
      if (!servingServices.includes(service)) throw new RpcError('NotFound', 'unknown service');
      return { status: HealthCheckResponse_ServingStatus.SERVING };
    },
  };
}
