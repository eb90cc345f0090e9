/** Connects the counters of traffic with the daemon's components. */
import { parseAddress } from '@skein/gossip';
import { hostnameIn } from '../diagnosis/index.ts';
import type { Discovery } from '../discovery/index.ts';
import type { EngineOptions } from '../engine/index.ts';
import { LocalTraffic, type LocalTrafficOptions, type Party, Traffic, type Verdicts } from '../traffic/index.ts';
import type { DaemonDiagnosis } from './diagnosis.ts';

type Parts = Omit<LocalTrafficOptions, 'records' | 'nodeName'> & {
  readonly diagnosis: DaemonDiagnosis;
  readonly discovery: Pick<Discovery, 'inspect'>;
  readonly verdicts: Verdicts;
};

/** Answers the engine's questions about traffic. */
export type DaemonTraffic = EngineOptions['traffic'] & Disposable;

export function openTraffic({ diagnosis, discovery, verdicts, ...parts }: Parts): DaemonTraffic {
  const local = new LocalTraffic({
    ...parts,
    records: diagnosis.records,
    nodeName: (owner) => {
      const peer = diagnosis.gossip()?.peers.find(({ name }) => name === owner);
      return peer === undefined ? '' : hostnameIn(peer.meta) || parseAddress(peer.address, 0).host;
    },
  });
  const traffic = new Traffic({
    local,
    verdicts,
    queries: diagnosis.queries,
    node: () => diagnosis.node(),
    names: () => namesOf(diagnosis),
    currentTasks: () => diagnosis.cluster()?.tasks.map(({ id }) => id),
  });
  diagnosis.followTraffic((signal) => traffic.trouble(signal));
  return {
    report: (...request) => traffic.report(...request),
    follow: (...request) => traffic.follow(...request),
    totals: () => local.totals(),
    dropped: () => local.dropped(),
    queries: () => discovery.inspect().results,
    [Symbol.dispose]: () => local[Symbol.dispose](),
  };
}

function namesOf(diagnosis: DaemonDiagnosis): ReadonlyMap<string, Party> {
  const cluster = diagnosis.cluster();
  const hosts = new Map(cluster?.nodes.map(({ id, hostname }) => [id, hostname]));
  return new Map(
    cluster?.tasks.flatMap(({ id, name: task, nodeId, endpoints }) =>
      endpoints.map(({ networkId, address }): [string, Party] => [
        `${networkId} ${address}`,
        { name: task.replace(/\.[^.]+$/, ''), task, id, node: hosts.get(nodeId) ?? '' },
      ]),
    ),
  );
}
