/** For tests: two nodes in one process, with real volumes and rsync. Only the network is a fake. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Duplex, duplexPair } from 'node:stream';
import { EventBus, silentLogger } from '../../base/index.ts';
import { partOf } from '../../base/testing.ts';
import { VolumeStore } from '../../runtime/container/mounts/volume-store.ts';
import { type Caller, Channel, type ChannelHandler, type NodeChannels, NodeVolumes } from '../../swarm/rpc/index.ts';
import { serveVolumes } from './index.ts';
import type { VolumeRuntime } from './inventory.ts';

export const { signal } = new AbortController();

type Request = Record<string, Parameters<ChannelHandler>[0]>;
/** Sees each connection, with the end of the node that is asked. @returns the request as that node gets it. */
type Network = (request: Request, connection: Duplex) => Request;

export async function twoNodes(network: Network = (request) => request) {
  const directory = mkdtempDisposableSync(join(tmpdir(), 'skein-volumes-'));
  const handlers = new Map<string, ChannelHandler>();
  const as = (nodeId: string) =>
    partOf<NodeChannels>({
      serve: (name, handler) => void handlers.set(`${nodeId} ${name}`, handler),
      open: async (target, name, request, abort) => {
        const [near, far] = duplexPair();
        near.once('close', () => far.destroy());
        far.once('close', () => near.destroy());
        const served = new Channel(far);
        void served.serve(() =>
          (handlers.get(`${target} ${name}`) ?? assert.fail(name))(
            network(request as Request, far),
            partOf<Caller>({ nodeId }),
            served,
          ),
        );
        return new Channel(near).closeOn(abort);
      },
    });
  const start = (nodeId: string) => {
    const volumes = new VolumeStore(join(directory.path, nodeId), new EventBus(), () => []);
    const mayOrder = (caller: Caller) => caller.nodeId === 'manager';
    serveVolumes({
      queries: as(nodeId),
      runtime: partOf<VolumeRuntime>({ volumes, running: () => [] }),
      rescues: { list: async () => [] },
      mayOrder,
      logger: silentLogger(),
    });
    return volumes;
  };
  const [a, b] = [start('a'), start('b')];
  for (const name of ['data', 'other']) await a.create({ name, driver: '', labels: { team: 'shop' }, options: {} });
  const manager = new NodeVolumes(as('manager'));
  const move = { move: 'm1', volumes: ['data'], replace: [] };
  return {
    a,
    b,
    as,
    manager,
    copy: (isLast: boolean, progress: (bytes: number, share?: number) => void = () => {}) =>
      manager.copy({ ...move, from: 'a', to: 'b', isLast }, signal, progress),
    /** A whole move, as a manager of this release orders it. */
    async move(from: string, to: string, generation: number, replace: string[] = []) {
      const common = { move: `m${generation}`, volumes: ['data'], replace };
      const expected = [{ volume: 'data', data: '', generation: 0, need: 0 }];
      const successor = { how: 'moved', nodeId: to, node: to, generation } as const;
      for (const isLast of [false, true])
        await manager.copy({ ...common, from, to, isLast, expected, successor }, signal, () => {});
      await manager.order(to, { op: 'install', ...common, generation }, signal);
    },
    install: () => manager.order('b', { op: 'install', ...move }, signal),
    sh: (node: string, script: string, name = 'data') =>
      execFileSync('sh', ['-ec', script], { cwd: join(directory.path, node, name, '_data'), encoding: 'utf8' }),
    [Symbol.dispose]: () => directory.remove(),
  };
}
