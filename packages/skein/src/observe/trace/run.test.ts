import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { OverlayContainer } from '../../net/overlay/types.ts';
import type { TracedHost } from './host.ts';
import { parseRequest, requestShape } from './questions.ts';
import { traceFrom } from './run.ts';

test('a container whose gateway network has no IPv6 does not reach IPv6 addresses outside', async () => {
  const gateway = { address: '172.18.0.3/16', interfaceName: 'eth1' };
  const container = { containerName: 'client', endpoints: [], gateway } as unknown as OverlayContainer;
  const host = { hostname: 'node1', wrongBalances: () => [] } as unknown as TracedHost;
  const request = parseRequest(requestShape, { source: 'client', target: '2001:db8::1', port: 443 });
  const { tasks } = await traceFrom(
    host,
    { container, request, known: undefined, names: [] },
    AbortSignal.timeout(1_000),
  );
  assert.deepEqual(
    tasks.map(({ problem }) => problem),
    ['the container has no way out over IPv6'],
  );
});
