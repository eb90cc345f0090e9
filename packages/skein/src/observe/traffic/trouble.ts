/** Picks from the counters what the doctor judges. Pure. */
import type { TrafficFacts } from '../model/facts.ts';
import type { Party } from './endpoints.ts';
import { flowsBy } from './flows.ts';
import type { CountedWay } from './history.ts';

/**
 * @param isComplete whether all nodes have counted. Otherwise, accepted connections may be missing.
 * @returns pairs of services with failures, then the same for each task of the server: one dead task of fifty is a small share.
 */
export function troubleIn(
  minute: readonly CountedWay[],
  recent: readonly CountedWay[],
  isComplete: boolean,
): TrafficFacts[] {
  const serviceOfTask = new Map(
    minute.flatMap(({ way }) => [way.source, way.destination]).map(({ task, name }) => [task, name]),
  );
  return (['name', 'task'] as const).flatMap((level) => {
    const names = (client: Party, server: Party) => [client.name, server[level]] as const;
    const latest = new Map(flowsBy(recent, names).map((flow) => [`${flow.client} ${flow.server}`, flow]));
    return flowsBy(minute, names).flatMap((flow) => {
      const { client, server, ports, addresses, connections, retransmits, retransmitShare } = flow;
      const { attempts, accepts, refusals, unanswered, otherErrors = 0, waits = 0 } = connections;
      const service = level === 'task' ? serviceOfTask.get(server) || server : server;
      const isFine = refusals + unanswered + otherErrors + retransmits + waits === 0 && (attempts === 0 || accepts > 0);
      if (isFine || (level === 'task' && service === server)) return [];
      const last = latest.get(`${client} ${server}`);
      return {
        ...{ client, server: service, ports, attempts, refusals, unanswered, retransmits, retransmitShare },
        ...(otherErrors > 0 && { otherErrors }),
        ...(addresses && { addresses }),
        ...(level === 'task' && { task: server }),
        ...((isComplete || accepts > 0) && { accepts }),
        recent: {
          attempts: last?.connections.attempts ?? 0,
          refusals: last?.connections.refusals ?? 0,
          unanswered: last?.connections.unanswered ?? 0,
          ...(otherErrors > 0 && { otherErrors: last?.connections.otherErrors ?? 0 }),
          ...(waits > 0 && { waits: last?.connections.waits ?? 0 }),
          retransmits: last?.retransmits ?? 0,
        },
      };
    });
  });
}
