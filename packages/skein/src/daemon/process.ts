/** Everything that the daemon's parts share: settings, directories, stored state, log and events. */

import { rmSync, writeFileSync } from 'node:fs';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { createAdjustableLogger, EventBus, explainFullDisks } from '../base/index.ts';
import { layoutOf, lockDataRoot } from '../base/state/index.ts';
import { type ConfigurationSource, readSettings } from './configuration/index.ts';
import { preferDaemon } from './cpu-share.ts';
import { dockerSocketPath } from './docker-socket.ts';
import { IdleCollector } from './idle-collector.ts';
import { Keeper } from './keeper/index.ts';
import { listenAddresses } from './listen.ts';
import { LiveSettings } from './live-settings.ts';
import { LoopMonitor } from './loop-monitor.ts';
import { systemdNotifier } from './notify.ts';
import { pathsOf, protectDirectories } from './paths.ts';
import { prepareServiceSockets } from './service-sockets.ts';
import { UseRecord } from './stored-state/in-use.ts';
import { openStoredState } from './stored-state/index.ts';
import { followLatestStore } from './stored-state/latest-store.ts';
import { refuseOutdatedCopy } from './stored-state/outdated-copy.ts';
import { checkSettings, logLevelOf } from './translate.ts';

export type DaemonProcess = Readonly<Awaited<ReturnType<typeof openProcess>>>;

/** `stop` is for `--stop-containers`. With `stop-on-copy`, the data root stays marked as an outdated copy. */
export type Purpose = 'serve' | 'purge' | 'stop' | 'stop-on-copy';

/** Locks and checks the data root, and then takes over from the keeper. */
export async function openProcess(
  source: ConfigurationSource,
  parts: AsyncDisposableStack,
  purpose: Purpose,
  settings = readSettings(source),
) {
  const isPurge = purpose === 'purge';
  checkSettings(settings);
  const paths = pathsOf(settings);
  const { logger, setLevel } = createAdjustableLogger(logLevelOf(settings));
  const log = (component: string) => logger.child({ component });
  const reportReady = systemdNotifier(logger);
  const { socketPath } = listenAddresses(settings);
  protectDirectories(paths, socketPath);
  explainFullDisks([paths.dataRoot, paths.execRoot, layoutOf(paths.dataRoot).volumes]);
  const links = [dockerSocketPath];
  const keeper = parts.use(await Keeper.contact({ ...paths, socketPath, links, logger: log('keeper') }));
  parts.use(lockDataRoot(paths.dataRoot, paths.execRoot));
  const layout = layoutOf(paths.dataRoot);
  if (purpose === 'serve') refuseOutdatedCopy(paths, log('state'));
  if (!isPurge) parts.use(await followLatestStore(paths, log('state')));
  const stored = await openStoredState(paths, log('state'), isPurge);
  if (purpose === 'serve') await preferDaemon(settings['cgroup-parent'], log('daemon'));
  parts.use(new IdleCollector());
  const loop = parts.use(new LoopMonitor(log('daemon')));
  const { pidfile } = settings;
  if (pidfile !== undefined) {
    writeFileSync(pidfile, `${process.pid}\n`);
    parts.defer(() => rmSync(pidfile, { force: true }));
  }
  const events = new EventBus();
  const engine = { id: stored.engineId, name: hostname() };
  const live = parts.use(new LiveSettings({ source, settings, events, logger: log('daemon'), engine }));
  parts.use(await live.follow((fresh) => setLevel(logLevelOf(fresh))));
  await (isPurge ? keeper.dismiss() : keeper.takeOver());
  if (purpose === 'serve') await prepareServiceSockets(keeper, paths.execRoot);
  const use = purpose === 'stop-on-copy' ? undefined : new UseRecord(paths, settings.containerd ?? '', log('state'));
  const places = { paths, layout, use, namespaceDirectory: join(paths.execRoot, 'netns') };
  const stop = { isRestart: false };
  return { ...places, parts, isPurge, settings, live, stored, keeper, events, loop, logger, log, reportReady, stop };
}
