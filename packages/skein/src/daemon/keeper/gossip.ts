/**
 * `skein keeper-gossip`: takes the daemon's place in the gossip, so that tasks which start elsewhere reach this host's containers.
 * The keeper kills it before the next daemon takes over. Like a daemon, it may die at any line.
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import koffi from 'koffi';
import { createLogger, errorText, type Logger } from '../../base/index.ts';
import { layoutOf } from '../../base/state/layout.ts';
import { keysFor } from '../../net/cluster/cluster-keys.ts';
import { KeeperOverlay } from '../../net/overlay/keeper-overlay.ts';
import { ContainerStore } from '../../runtime/container/state.ts';
import { NodePolicy } from '../../tasks/executor/policy.ts';
import { keeperFiles } from './files.ts';
import { KeptGossip } from './kept-gossip.ts';
import { readPlace, type StoredPlace } from './place.ts';

/** Pause between two looks at the containers and at the records of other hosts, in milliseconds. */
const checkIntervalMs = 100;
/** linux/prctl.h: PR_SET_PDEATHSIG. signal(7): SIGKILL. */
const [setParentDeathSignal, kill] = [1, 9];

/** Runs until no container is left on an overlay network. Then it ends the process. */
export async function runKeeperGossip([dataRoot = '', execRoot = '', keeperPid]: readonly string[]): Promise<never> {
  const logger = createLogger('info').child({ component: 'gossip' });
  // If the keeper is killed, nobody else would make way for the next daemon.
  koffi.load(null).func('int prctl(int option, unsigned long value)')(setParentDeathSignal, kill);
  const place = readPlace(execRoot);
  // Without the only manager, no task starts anywhere.
  if (place?.managers.length && process.ppid === Number(keeperPid))
    await followGossip(place, dataRoot, execRoot, logger);
  process.exit(0);
}

async function followGossip(place: StoredPlace, dataRoot: string, execRoot: string, logger: Logger): Promise<void> {
  const layout = layoutOf(dataRoot);
  const overlay = new KeeperOverlay({
    stateDirectory: layout.overlay,
    namespaceDirectory: join(execRoot, 'netns'),
    copyDirectory: keeperFiles(execRoot).overlayState,
    fastPath: place.fastPath,
    logger,
  });
  const running = new RunningContainers(layout.containers, overlay.containerIds(), logger);
  if (running.ids().size === 0) return;

  const kept = new KeptGossip({ place, overlay, namesFile: layout.names, logger });
  const { gossip } = kept;
  await gossip.start();
  await new NodePolicy({ file: layout.policy, enforce: async (rules) => overlay.setRules(rules), logger }).restore();
  await overlay.adopt(keysFor('networking:ipsec', place.keys));
  await gossip.bootstrap(place.managers);
  await kept.joinNetworks();
  logger.info({ nodeName: gossip.nodeName }, 'the keeper follows the gossip');
  for (let ids = running.ids(); ids.size > 0; ids = running.ids()) {
    kept.publishNames(ids);
    await sleep(checkIntervalMs);
  }
  await gossip.leave();
}

/** The containers whose first process still exists. */
class RunningContainers {
  /** Container ID → process ID. Undefined if the record is unreadable: the container may run. */
  readonly #pids = new Map<string, number | undefined>();

  constructor(directory: string, ids: readonly string[], logger: Logger) {
    const store = new ContainerStore(directory);
    for (const id of new Set(store.ids()).intersection(new Set(ids))) {
      try {
        const state = store.read(id)?.state;
        if (state?.Running) this.#pids.set(id, state.Pid);
      } catch (error) {
        logger.warn({ id, error: errorText(error) }, 'cannot tell whether a container runs');
        this.#pids.set(id, undefined);
      }
    }
  }

  ids(): ReadonlySet<string> {
    for (const [id, pid] of this.#pids) if (pid !== undefined && !existsSync(`/proc/${pid}`)) this.#pids.delete(id);
    return new Set(this.#pids.keys());
  }
}
