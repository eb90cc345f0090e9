/**
 * Where tests observe each supported field of each request. `options.test.ts` fails if a field of
 * `packages/skein/src/api/compatibility` is missing here, and other tests run the probes.
 */
import { containerProbes } from './container.ts';
import { commitProbes, updateProbes } from './derived.ts';
import { endpointProbes } from './endpoint.ts';
import { execCreateProbes, execStartProbes } from './exec.ts';
import { mountProbes } from './mounts.ts';
import { networkConnectProbes, networkCreateProbes, networkDisconnectProbes } from './network.ts';
import type { Probes } from './probe.ts';
import { serviceProbes } from './service.ts';
import {
  configProbes,
  nodeUpdateProbes,
  secretProbes,
  swarmInitProbes,
  swarmJoinProbes,
  swarmUnlockProbes,
  swarmUpdateProbes,
} from './swarm.ts';
import { volumeProbes } from './volume.ts';

export const containerCreateProbes: Probes = { ...containerProbes, ...mountProbes, ...endpointProbes };

/** `docker update` has the fields of `HostConfig` at the top. */
const withoutPrefix = (path: string): string => path.replace('HostConfig.', '');

export const probes: Readonly<Record<string, Probes<object>>> = {
  'container create': containerCreateProbes,
  'container update': Object.fromEntries(
    Object.entries(updateProbes).map(([path, probe]) => [
      withoutPrefix(path),
      typeof probe === 'string' ? withoutPrefix(probe) : probe,
    ]),
  ),
  commit: commitProbes,
  'exec create': execCreateProbes,
  'exec start': execStartProbes,
  'volume create': volumeProbes,
  'network create': networkCreateProbes,
  'network connect': networkConnectProbes,
  'network disconnect': networkDisconnectProbes,
  'service create': serviceProbes({ config: '', secret: '' }),
  'secret create': secretProbes,
  'config create': configProbes,
  'swarm init': swarmInitProbes,
  'swarm join': swarmJoinProbes,
  'swarm update': swarmUpdateProbes,
  'swarm unlock': swarmUnlockProbes,
  'node update': nodeUpdateProbes,
};
