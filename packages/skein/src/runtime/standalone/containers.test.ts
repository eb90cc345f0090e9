import assert from 'node:assert/strict';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { EventBus, silentLogger } from '../../base/index.ts';
import { eventually, partOf } from '../../base/testing.ts';
import type { ContainerNetwork } from '../../net/sandbox/index.ts';
import type { ContainerInspect, ContainerRuntime, HostConfig } from '../container/types.ts';
import { openStandalone } from './containers.ts';
import type { NetworkAttacher, StandaloneCreate } from './types.ts';

const hostConfig = partOf<HostConfig>({ AutoRemove: true, NetworkMode: 'none' });

for (const when of ['after its exit', 'after a failed start'])
  test(`a container with --rm is removed ${when}, although its network cannot be released`, async () => {
    using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-standalone-'));
    const [events, removed] = [new EventBus(), [] as string[]];
    const fail = () => Promise.reject(new Error('no space left on device'));
    const container = { State: {}, Config: {}, given: { hostConfig } } as ContainerInspect;
    const config = partOf<StandaloneCreate['config']>({ Image: 'ubuntu' });
    await using containers = openStandalone({
      ...{ stateDirectory: directory.path, hostname: 'node1', events, logger: silentLogger() },
      predefinedId: (name) => name,
      attacher: partOf<NetworkAttacher>({ held: () => [] }),
      network: partOf<ContainerNetwork>({ up: fail, down: fail }),
      runtime: partOf<ContainerRuntime>({
        beforeExit: () => {},
        create: async () => {},
        inspect: async () => container,
        remove: async (id) => void removed.push(id),
      }),
    });
    const id = await containers.create(
      partOf<StandaloneCreate>({ name: 'once', config, hostConfig, networks: new Map() }),
    );
    if (when === 'after a failed start') await assert.rejects(containers.start(id), /no space left/);
    else events.publish({ type: 'container', action: 'die', actor: { id, attributes: {} }, scope: 'local' });
    await eventually('it is removed', () => removed.includes(id), 5_000);
  });
