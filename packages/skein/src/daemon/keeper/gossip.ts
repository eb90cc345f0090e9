/**
 * `skein keeper-gossip`: takes the daemon's place in the gossip, so that tasks which start elsewhere reach this host's containers.
 * The keeper kills it before the next daemon takes over. Like a daemon, it may die at any line.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { lanConfig, type NetworkDB } from '@skein/gossip';
import koffi from 'koffi';
import { createLogger, errorText, type Logger } from '../../base/index.ts';
import { layoutOf } from '../../base/state/layout.ts';
import { keysFor } from '../../net/cluster/cluster-keys.ts';
import { createGossip } from '../../net/cluster/gossip.ts';
import { type KeptRecord, newKeeperName, publishKept } from '../../net/discovery/kept-records.ts';
import { decodeRecord, endpointTable } from '../../net/discovery/records.ts';
import { RememberedNames } from '../../net/discovery/remembered.ts';
import { plainAddress } from '../../net/links/index.ts';
import { KeeperOverlay } from '../../net/overlay/keeper-overlay.ts';
import { ContainerStore } from '../../runtime/container/state.ts';
import { NodePolicy } from '../../tasks/executor/policy.ts';
import { keeperFiles } from './files.ts';
import { monotonicMs, readPlace, type StoredPlace } from './place.ts';

/** Pause between two looks at the containers and at the records of other hosts, in milliseconds. */
const checkIntervalMs = 100;
/** A silent host delays the first records by this much, in milliseconds. */
const syncTimeoutMs = 2_000;
/** linux/prctl.h: PR_SET_PDEATHSIG. signal(7): SIGKILL. */
const [setParentDeathSignal, kill] = [1, 9];

/** Runs until no container is left on an overlay network. Then it ends the process. */
export async function runKeeperGossip([dataRoot = '', execRoot = '', keeperPid]: readonly string[]): Promise<never> {
  const logger = createLogger('info').child({ component: 'gossip' });
  // If the keeper is killed, nobody else would make way for the next daemon.
  koffi.load(null).func('int prctl(int option, unsigned long value)')(setParentDeathSignal, kill);
  const place = readPlace(execRoot);
  if (place !== undefined && process.ppid === Number(keeperPid)) await followGossip(place, dataRoot, execRoot, logger);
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
  running.update();
  if (running.isEmpty) return;

  const publishedVtep = plainAddress(place.addresses.dataPath);
  const underlay = overlay.underlayOf({ vtep: publishedVtep, dataPathPort: place.dataPathPort });
  const gossip = createGossip(place, { nodeName: newKeeperName(), underlay, logger });
  await gossip.start();
  await new NodePolicy({ file: layout.policy, enforce: async (rules) => overlay.setRules(rules), logger }).restore();
  await overlay.adopt(keysFor('networking:ipsec', place.keys));
  await gossip.bootstrap(place.managers);
  // Without the others' records, a replaced task would get traffic again for a moment.
  const synced = Promise.all(overlay.networkIds().map((id) => gossip.joinNetwork(id)));
  await overlay.join({ ...place.ends, gossip, publishedVtep });
  await Promise.race([synced, sleep(syncTimeoutMs)]);
  logger.info({ nodeName: gossip.nodeName }, 'the keeper follows the gossip');

  const yieldsAtMs = place.isRestarting ? place.writtenMs + lanConfig.restartSuspicion : 0;
  // The others then also bridge the time from this process to the next daemon.
  if (monotonicMs() < yieldsAtMs) void gossip.announceRestart();
  await publishNames({ gossip, overlay, running, yieldsAtMs, names: new RememberedNames(layout.names, logger) });
  await gossip.leave();
}

/** Keeps the names of this host's containers in the gossip until the last one has exited. */
async function publishNames(parts: {
  gossip: NetworkDB;
  overlay: KeeperOverlay;
  running: RunningContainers;
  names: RememberedNames;
  yieldsAtMs: number;
}): Promise<void> {
  const { gossip, overlay, running, names, yieldsAtMs } = parts;
  // By address, because endpoint IDs change with each daemon. The newest record comes last.
  const records = new Map(
    names.entries().map(({ networkId, value }) => {
      const record = decodeRecord(value);
      return [`${networkId} ${record?.endpointIp}`, record] as const;
    }),
  );
  let [hasNews, yields] = [true, false];
  gossip.watch(undefined, undefined, ({ owner, table }) => {
    hasNews ||= owner !== gossip.nodeName || table !== endpointTable;
  });
  for (; !running.isEmpty; await sleep(checkIntervalMs)) {
    const isDue = !yields && monotonicMs() >= yieldsAtMs;
    if (!(running.update() || hasNews || isDue)) continue;
    [hasNews, yields] = [false, yields || isDue];
    const serving = overlay.endpoints().filter(({ containerId }) => running.has(containerId));
    for (const id of overlay.networkIds()) {
      const own = serving.flatMap(({ id: endpointId, networkId, address }): KeptRecord[] => {
        const record = networkId === id ? records.get(`${id} ${address}`) : undefined;
        return record === undefined ? [] : [{ endpointId, record }];
      });
      publishKept(gossip, id, own, yields);
    }
  }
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

  get isEmpty(): boolean {
    return this.#pids.size === 0;
  }

  has(id: string): boolean {
    return this.#pids.has(id);
  }

  /** @returns whether a container has exited since the last call. */
  update(): boolean {
    const before = this.#pids.size;
    for (const [id, pid] of this.#pids) if (pid !== undefined && !existsSync(`/proc/${pid}`)) this.#pids.delete(id);
    return this.#pids.size < before;
  }
}
