/** Managers that share a fake etcd, with nothing but their store and their part in the journal. */
import { type Clock, silentLogger } from '../../../base/index.ts';
import { DataKeys } from '../../keys/index.ts';
import { openStore, type ReplicaStore } from '../../store/index.ts';
import { encodeHead } from '../entries.ts';
import { LeaderServices } from '../leader-services.ts';
import { Leadership } from '../leadership.ts';
import { FakeEtcd, type Fault } from './fake-etcd.ts';

export const logger = silentLogger();
export const sealer = new DataKeys([new Uint8Array(32)]);
/** Pauses last one turn of the event loop. */
export const clock: Clock = {
  date: () => Date.now(),
  elapsed: () => performance.now(),
  setTimeout: (action) => setImmediate(action),
  clearTimeout: (timer) => clearImmediate(timer as NodeJS.Immediate | undefined),
};

export interface TestManager extends AsyncDisposable {
  readonly store: ReplicaStore;
  readonly leadership: Leadership;
}

/** An etcd with an empty store in it. */
export function newEtcd(): FakeEtcd {
  const etcd = new FakeEtcd();
  etcd.write(0n, [encodeHead({ format: 1, epoch: 0, leader: '', version: '0', digest: '0', serial: 0, managers: [] })]);
  return etcd;
}

export function startManager(nodeId: string, etcd: FakeEtcd, fault?: () => Fault): TestManager {
  const store = openStore({ path: ':memory:', logger });
  const keyValues = etcd.connect(fault);
  const services = new LeaderServices(logger);
  const leadership = new Leadership({
    nodeId,
    store,
    keyValues,
    sealer,
    services,
    clock,
    logger,
    onHead: () => {},
  });
  leadership.follow();
  return {
    store,
    leadership,
    async [Symbol.asyncDispose]() {
      await leadership[Symbol.asyncDispose]();
      store[Symbol.dispose]();
    },
  };
}

export const soon = () => AbortSignal.timeout(5_000);
export const claim = (manager: TestManager) => manager.leadership.claim([], soon());

export async function caughtUp(manager: TestManager, etcd: FakeEtcd): Promise<void> {
  await manager.leadership.replica.reach(etcd.revision, soon());
}
