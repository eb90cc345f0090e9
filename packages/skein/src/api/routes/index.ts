import type { Engine, Route } from '../types.ts';
import { withRemovals } from '../views/api-1.52.ts';
import { accessRoutes } from './access.ts';
import { buildRoutes } from './build.ts';
import { buildKitRoutes } from './buildkit.ts';
import { clusterDiskRoutes } from './cluster-disks.ts';
import { clusterVolumeRoutes } from './cluster-volumes.ts';
import { containerFileRoutes } from './container-files.ts';
import { containerRoutes } from './containers.ts';
import { diagnosisRoutes } from './diagnosis.ts';
import { execRoutes } from './exec.ts';
import { httpsRoutes } from './https.ts';
import { imageRoutes } from './images.ts';
import { labRoutes } from './lab.ts';
import { logRoutes } from './logs.ts';
import { networkGrowthRoutes } from './network-growth.ts';
import { networkRoutes } from './networks.ts';
import { nodeRoutes } from './nodes.ts';
import { pluginRoutes } from './plugins.ts';
import { policyRoutes } from './policy.ts';
import { reachRoutes } from './reach.ts';
import { secretRoutes } from './secrets.ts';
import { serviceRoutes } from './services.ts';
import { stackRoutes } from './stacks.ts';
import { swarmRoutes } from './swarm.ts';
import { systemRoutes } from './system.ts';
import { taskRoutes } from './tasks.ts';
import { timelineRoutes } from './timeline.ts';
import { trafficRoutes } from './traffic.ts';
import { unsupportedRoutes } from './unsupported.ts';
import { volumeRoutes } from './volumes.ts';

export function allRoutes(engine: Engine): Route[] {
  return [
    ...systemRoutes(engine),
    ...swarmRoutes(engine),
    ...accessRoutes(engine),
    ...nodeRoutes(engine),
    ...serviceRoutes(engine),
    ...taskRoutes(engine),
    ...secretRoutes(engine),
    ...networkRoutes(engine),
    ...networkGrowthRoutes(engine),
    ...containerRoutes(engine),
    ...containerFileRoutes(engine),
    ...execRoutes(engine),
    ...reachRoutes(engine),
    ...logRoutes(engine),
    ...imageRoutes(engine),
    ...buildRoutes(engine),
    ...buildKitRoutes(engine),
    ...volumeRoutes(engine),
    ...pluginRoutes(engine),
    ...clusterVolumeRoutes(engine),
    ...stackRoutes(engine),
    ...clusterDiskRoutes(engine),
    ...diagnosisRoutes(engine),
    ...timelineRoutes(engine),
    ...trafficRoutes(engine),
    ...policyRoutes(engine),
    ...httpsRoutes(engine),
    ...labRoutes(engine),
    ...unsupportedRoutes(),
  ].map(withRemovals);
}
