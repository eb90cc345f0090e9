/** The order in which the daemon's parts start and recover. They stop in the reverse order. */

import { nameProcess } from '../base/host/processes.ts';
import { createLogger } from '../base/index.ts';
import { releasePrograms } from '../net/balancer/index.ts';
import { stopManagedContainerd, stopWaitingForMounts, unifiedCgroup } from '../runtime/container/index.ts';
import { openApi } from './api.ts';
import { type ConfigurationSource, readSettings } from './configuration/index.ts';
import { drainBeforeStop, mayRestart, moveTasksAway } from './host-shutdown.ts';
import { adoptNetworks, openNetworking } from './networking.ts';
import { managedContainerd, pathsOf } from './paths.ts';
import { openProcess } from './process.ts';
import { removeDirectories, removeObjects } from './removal.ts';
import { openRuntime, openStandaloneContainers } from './runtime.ts';
import { forgetFormerSwarm, openSwarm } from './swarm.ts';
import { createTracer } from './tracer.ts';
import { openTraffic } from './traffic.ts';
import { checkSettings } from './translate.ts';

/** Checks the configuration as the daemon does when it starts. @throws SkeinError InvalidArgument. */
export function checkConfiguration(source: ConfigurationSource): void {
  checkSettings(readSettings(source));
}

/** Time for the event loop to run dry after all parts have stopped. */
const exitTimeoutMs = 5_000;

/** Runs the daemon until SIGTERM or SIGINT. @throws Error if a component does not start, after stopping the others. */
export async function runDaemon(source: ConfigurationSource): Promise<void> {
  await using parts = new AsyncDisposableStack();
  parts.defer(limitExit);
  nameProcess('skeind');
  const stopping = Promise.withResolvers<NodeJS.Signals>();
  // An earlier signal ends the process like a crash, so users can end a start that hangs.
  const beforeApi = (): void => {
    for (const name of ['SIGTERM', 'SIGINT'] as const) process.once(name, () => stopping.resolve(name));
  };
  const { network, swarm, keeper, stop, paths, logger } = await start(source, parts, { isPurge: false, beforeApi });
  const signal = await stopping.promise;
  await moveTasksAway(swarm, logger);
  stopWaitingForMounts();
  stop.isRestart = signal === 'SIGTERM' && (await mayRestart(logger));
  await Promise.all([keeper.wake(stop), drainBeforeStop(network, paths.execRoot, logger)]);
  logger.info({ signal, ...stop }, 'skeind is stopping; containers keep running');
}

/** Removes all containers, networks, images and volumes of the daemon, and its directories. Another one must not run. */
export async function removeEverything(source: ConfigurationSource): Promise<void> {
  using end = new DisposableStack();
  end.defer(limitExit);
  const settings = readSettings(source);
  {
    await using parts = new AsyncDisposableStack();
    const started = await start(source, parts, { isPurge: true });
    await removeObjects(started);
    await started.nameServer.endAll();
  }
  await stopManagedContainerd(managedContainerd(pathsOf(settings)));
  await removeDirectories(pathsOf(settings));
  // Last, because it fails on hosts that do not permit BPF.
  const cgroup = await unifiedCgroup(settings['host-cgroup']);
  if (cgroup !== undefined) releasePrograms(cgroup);
}

interface Start {
  readonly isPurge: boolean;
  /** Called before the first client can get an answer. */
  readonly beforeApi?: () => void;
}

/** @param parts takes each part as soon as it has started. */
async function start(source: ConfigurationSource, parts: AsyncDisposableStack, { isPurge, beforeApi }: Start) {
  const daemon = await openProcess(source, parts, isPurge ? 'purge' : 'serve');
  const runtime = await openRuntime(daemon);
  const networking = await openNetworking(daemon);
  await adoptNetworks(daemon, runtime, networking);
  // Standalone containers need the swarm to attach, and the swarm needs them only when the node leaves.
  const member = await openSwarm(daemon, runtime, networking, () => standalone.leaveSwarm());
  const tracer = createTracer(daemon, networking, member);
  const traffic = parts.use(openTraffic(daemon, networking, member));
  const standalone = openStandaloneContainers(daemon, { runtime, ...networking, ...member });
  await standalone.adopt();
  if (member.swarm.status().localNodeState === 'inactive') {
    // The daemon may have been killed while it left.
    await standalone.leaveSwarm();
    await forgetFormerSwarm(daemon, networking, member);
  }
  beforeApi?.();
  await openApi(daemon, networking, member, { runtime, standalone, tracer, traffic });
  daemon.logger.info({ hosts: daemon.settings.hosts, pid: process.pid }, 'skeind is ready');
  daemon.reportReady();
  return { ...daemon, ...networking, ...member, runtime, standalone };
}

/** A timer or socket that a part has left open must not make systemd or dpkg wait. */
function limitExit(): void {
  setTimeout(() => {
    const resources = process.getActiveResourcesInfo();
    createLogger('error').error({ resources }, 'skeind has stopped, but something still runs');
    process.exit();
  }, exitTimeoutMs).unref();
}
