import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NetworkNamespace } from '@skein/netlink';
import { silentLogger } from '../../base/index.ts';
import type { LoadBalancer } from '../balancer/types.ts';
import type { OverlayDriver, OverlayNetwork } from '../overlay/types.ts';
import { IngressEntrance } from './ingress-entrance.ts';
import type { ContainerNamespaces } from './namespaces.ts';

const partOf = <T>(part: Partial<T>): T => part as T;

test('each error that prevents the entrance is logged once, while retries continue', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const logger = silentLogger();
  const told = t.mock.method(logger, 'error', () => {});
  const reasons = ['no address', 'no address', 'no link'];
  let tries = 0;
  const all = Promise.withResolvers<void>();
  await using entrance = new IngressEntrance({
    overlay: partOf<OverlayDriver>({
      hasIpv6: () => false,
      attach: async () => {
        const reason = reasons[tries++];
        setImmediate(() => (tries < reasons.length ? t.mock.timers.tick(5_000) : all.resolve()));
        throw new Error(reason);
      },
    }),
    balancer: partOf<LoadBalancer>({ setEntrance: () => {} }),
    joined: async () => {},
    namespaces: partOf<ContainerNamespaces>({
      ensure: () => partOf<NetworkNamespace>({ [Symbol.dispose]: () => undefined }),
      path: () => '',
    }),
    logger,
  });
  entrance.configure({ network: partOf<OverlayNetwork>({ subnets: [] }), address: '10.0.0.2/24' });
  await all.promise;
  assert.deepEqual(
    told.mock.calls.map(({ arguments: [detail] }) => detail as unknown),
    [{ error: 'no address' }, { error: 'no link' }],
  );
});
