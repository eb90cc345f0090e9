/** The leader's part in a change of the data path: collects the nodes' reports, and stores each new phase. */
import { equals } from '@bufbuild/protobuf';
import type { DataPathReport } from '../../../../base/swarmkit/gen/dispatcher_pb.js';
import {
  type Cluster,
  type DataPathChange,
  DataPathChangeSchema,
  type Node,
  NodeSchema,
  DataPathChange_Phase as Phase,
} from '../../../../base/swarmkit/gen/objects_pb.js';
import type { StoreEvent, WriteTransaction } from '../../../store/index.ts';
import type { LoopContext, LoopTask } from '../../model/loop.ts';
import { checkedDataPathReport } from '../reported.ts';
import { encryptionChange, encryptionObstacles } from './begin.ts';
import { pathName, runningChange } from './paths.ts';
import { advance, awaitedNodes, participants } from './phases.ts';
import { exposingNetworks, markEncrypted } from './shared-networks.ts';

const pollMs = 100;
/** A new leader begins again. Probes take about 40 s of it, and wait for daemons that stand still. */
const phaseTimeoutMs = 120_000;
/** Between attempts to encrypt for existing services. No node can join during one. */
const retryMs = 10 * 60_000;

export class DataPathChanger implements LoopTask {
  readonly name = 'data path';
  readonly #context: LoopContext;
  /** By node ID. BOUNDED by the nodes of the swarm, and emptied after each change. */
  readonly #reports = new Map<string, DataPathReport>();
  #phase = { key: '', since: 0 };
  #retryAt = 0;

  constructor(context: LoopContext) {
    this.#context = context;
  }

  /** Takes the report in a node's heartbeat. */
  take(nodeId: string, report: DataPathReport): void {
    if (this.#context.store.view(runningChange)?.id === report.changeId)
      this.#reports.set(nodeId, checkedDataPathReport(report));
  }

  /** @returns a line about each node that has not finished the phase. */
  awaited(): string[] {
    return this.#context.store.view((tx) => {
      const change = runningChange(tx);
      return change ? awaitedNodes(change, participants(change, tx.list('node')), this.#reports) : [];
    });
  }

  notice(events: readonly StoreEvent[]): boolean {
    return events.some(({ table }) => ['dataPathChange', 'cluster', 'node', 'service'].includes(table));
  }

  run(): number | undefined {
    const { store, clock, logger } = this.#context;
    const [cluster] = store.view((tx) => tx.list('cluster'));
    const change = store.view(runningChange);
    if (cluster === undefined || change === undefined) {
      this.#reports.clear();
      return this.#encryptForExisting();
    }
    const key = `${change.id} ${change.phase}`;
    if (this.#phase.key !== key) this.#phase = { key, since: clock.elapsed() };
    const isOverdue = clock.elapsed() - this.#phase.since > phaseTimeoutMs;
    const next = store.view((tx) => advance(change, participants(change, tx.list('node')), this.#reports, isOverdue));
    if (!equals(DataPathChangeSchema, change, next)) {
      store.update((tx) => enter(tx, cluster, next));
      if (next.phase === Phase.FAILED && next.encrypts.length > 0) this.#retryAt = clock.elapsed() + retryMs;
      const details = {
        to: pathName(next.to),
        encrypts: next.encrypts,
        phase: Phase[next.phase],
        ...(next.error && { error: next.error }),
      };
      logger.info(details, 'the data path changes');
    }
    return clock.date() + pollMs;
  }

  /** Services of dockerd or of an earlier release keep running in plaintext until all nodes can encrypt. */
  #encryptForExisting(): number | undefined {
    const { store, clock } = this.#context;
    const [cluster] = store.view((tx) => tx.list('cluster'));
    if (cluster === undefined || cluster.wireguard) return undefined;
    const networkIds = store.view((tx) =>
      exposingNetworks(tx, tx.list('service')).flatMap(({ id }) =>
        encryptionObstacles(tx, [id]).length > 0 ? [] : id,
      ),
    );
    if (networkIds.length === 0) return undefined;
    const pauseMs = this.#retryAt - clock.elapsed();
    if (pauseMs > 0) return clock.date() + pauseMs;
    store.update((tx) => tx.setRows('dataPathChange', [encryptionChange(cluster, networkIds)]));
    return undefined;
  }
}

/** Stores a phase together with everything that follows from it. */
function enter(tx: WriteTransaction, cluster: Cluster, change: DataPathChange): void {
  const { phase, to } = change;
  const isOver = phase === Phase.DONE || phase === Phase.FAILED;
  const path = phase === Phase.COMMIT && to && { wireguard: to.wireguard, vxlanUdpPort: to.port, dataPathMtu: to.mtu };
  const next = { ...cluster, ...path };
  tx.setRows('dataPathChange', [isOver ? { ...change, ends: [] } : change]);
  if (path) tx.update('cluster', next);
  if (phase === Phase.COMMIT) markEncrypted(tx, change.encrypts);
  for (const stored of tx.list('node')) {
    const node: Node = { ...stored, vxlanUdpPort: next.vxlanUdpPort };
    const end = change.ends.find(({ nodeId }) => nodeId === node.id);
    if (isOver && !next.wireguard) [node.wireguardKey, node.wireguardAddr] = [new Uint8Array(), ''];
    else if (phase === Phase.PROVE && end && !cluster.wireguard) {
      node.wireguardKey = end.wireguardKey;
      node.wireguardAddr = end.vtep === end.advertiseAddr || end.wireguardKey.length === 0 ? '' : end.vtep;
    }
    if (!equals(NodeSchema, stored, node)) tx.update('node', node);
  }
}
