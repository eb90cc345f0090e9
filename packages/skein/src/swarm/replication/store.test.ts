import { silentLogger, systemClock } from '../../base/index.ts';
import { DataKeys } from '../keys/index.ts';
import { openStore, type ReplicaStore, type StoreOptions } from '../store/index.ts';
import { testStore } from '../store/testing.ts';
import { encodeHead, type Head } from './entries.ts';
import { LeaderJournal } from './leader-journal.ts';
import { contentOf } from './replica.ts';
import { FakeEtcd } from './testing/fake-etcd.ts';

const sealer = new DataKeys([new Uint8Array(32)]);

/** Opens a store that leads several managers. */
function openLeading(options: StoreOptions): ReplicaStore {
  const store = openStore(options);
  const digest = contentOf(store);
  const etcd = new FakeEtcd();
  const head: Head = {
    format: 1,
    epoch: 1,
    leader: 'a',
    version: String(store.version),
    digest: '',
    serial: 0,
    managers: [],
  };
  const revision = etcd.write(0n, [encodeHead(head)]) ?? 0n;
  const keyValues = etcd.connect();
  const journal = new LeaderJournal({ store, keyValues, sealer, digest, clock: systemClock, logger: silentLogger() });
  store.useJournal(journal);
  journal.start({ head, revision });
  return store;
}

testStore('the leader of several managers', openLeading);
