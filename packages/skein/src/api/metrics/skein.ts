/** Metrics that only Skein has. */

import { updateOf } from '../../observe/doctor/index.ts';
import { clusterNodes } from '../../observe/index.ts';
import type { Counts, Denial, Total } from '../../observe/traffic/index.ts';
import type { Engine } from '../types.ts';
import { gaugeBy, type Labels, type Metric } from './exposition.ts';

export function skeinMetrics({ diagnosis, swarm, traffic, verdicts }: Engine): Metric[] {
  const peers = { alive: 0, suspect: 0, failed: 0 };
  for (const { state } of diagnosis.gossip()?.peers ?? []) if (state !== 'left') peers[state]++;
  const doctor = updateOf(diagnosis);
  const metrics = [
    gaugeBy('skein_gossip_peers', 'The other nodes, as gossip sees them.', 'state', peers),
    ...trafficMetrics(traffic.totals()),
    {
      name: 'skein_dropped_packets_total',
      help: "Packets that the kernel dropped, by the kernel's reason.",
      kind: 'counter' as const,
      samples: traffic.dropped().map(({ network, reason, packets }) => [{ network, reason }, packets] as const),
    },
    denials(verdicts.totals()),
    findings(doctor.findings),
    gaugeBy('skein_doctor_verdict', 'The verdict of "skein doctor" in the background has the value 1.', 'verdict', {
      ...{ pass: 0, unknown: 0, warn: 0, fail: 0 },
      [doctor.verdict]: 1,
    }),
  ];
  // Only managers see the whole cluster.
  return swarm.status().controlAvailable ? [...metrics, addresses(diagnosis.networks()), unfitNodes(swarm)] : metrics;
}

export async function nameMetrics({ traffic }: Engine): Promise<Metric[]> {
  const { results, upstreamTotals } = await traffic.queries();
  return [
    {
      ...gaugeBy('skein_dns_questions_total', 'DNS queries of containers by result.', 'result', results),
      kind: 'counter',
    },
    {
      name: 'skein_dns_upstream_queries_total',
      help: 'Queries for outside names by upstream server and result.',
      kind: 'counter',
      samples: [...upstreamTotals].flatMap(([server, counts]) =>
        Object.entries(counts).map(([result, count]) => [{ server, result }, count] as const),
      ),
    },
  ];
}

const unfitNodes = (swarm: Engine['swarm']): Metric => ({
  name: 'skein_node_unfit',
  help: 'Whether a node is ready, but cannot start tasks.',
  kind: 'gauge',
  samples: clusterNodes(swarm.control()).map(({ id, hostname, unfit }) => [
    { node: hostname, node_id: id },
    unfit ? 1 : 0,
  ]),
});

const denials = (totals: readonly Denial[]): Metric => ({
  name: 'skein_policy_denials_total',
  help: 'Attempts that policy rules denied, or would deny. Adding "entry" to "label" of "owner" allows them.',
  kind: 'counter',
  samples: totals.map(({ client: source, server: destination, port, network, verdict, label, count }) => {
    const remedy = {
      owner: label ? `${label.kind} ${label.name}` : '',
      label: label?.key ?? '',
      entry: label?.entry ?? '',
    };
    return [{ source, destination, port, network, verdict, ...remedy }, count];
  }),
});

function findings(found: ReturnType<Engine['diagnosis']['findings']>): Metric {
  const groups = Map.groupBy(found, ({ check, severity }) => `${check} ${severity}`);
  const samples = [...groups].map(([key, all]) => {
    const [check = '', severity = ''] = key.split(' ');
    return [{ check, severity }, all.length] as const;
  });
  return {
    name: 'skein_findings',
    help: 'Findings of the latest run of "skein doctor" in the background.',
    kind: 'gauge',
    // A series without a finding lets Prometheus tell "none" from "unknown".
    samples: samples.length > 0 ? samples : [[{ check: '', severity: 'fail' }, 0]],
  };
}

const addresses = (networks: ReturnType<Engine['diagnosis']['networks']>): Metric => ({
  name: 'skein_network_addresses',
  help: 'IPv4 addresses of an overlay network.',
  kind: 'gauge',
  samples: networks.flatMap(({ name, addresses: all, used }) => [
    [{ network: name, state: 'used' }, used],
    [{ network: name, state: 'free' }, Math.max(0, all - used)],
  ]),
});

/** By service: `source` sent the packets, or opened the connections. Each is counted on one node only. */
function trafficMetrics(totals: readonly Total[]): Metric[] {
  const sent = (name: 'bytes' | 'packets'): Metric =>
    summed(`skein_sent_${name}_total`, `${name === 'bytes' ? 'Bytes' : 'Packets'} sent between services.`, totals, {
      name,
      labels: ({ source, destination, protocol }) => ({ source, destination, protocol }),
    });
  const connections = (name: keyof Counts, help: string): Metric =>
    summed(`skein_connection_${name}_total`, help, totals, {
      name,
      labels: ({ source, destination, toServer }) =>
        toServer ? { source, destination } : { source: destination, destination: source },
    });
  return [
    sent('bytes'),
    sent('packets'),
    connections('attempts', 'TCP connections that clients tried to open.'),
    connections('accepts', 'TCP connections that servers accepted.'),
    connections('refusals', 'TCP connections that were refused, because no program listens.'),
    connections(
      'errors',
      'TCP connections that ended with an error at the client: refused, unreachable, no local port.',
    ),
    connections('unanswered', 'TCP connections without an answer after one second.'),
    connections('waits', 'TCP connections that have waited for a task for a second or more.'),
    connections('resets', 'TCP connections that one side has reset.'),
    summed('skein_tcp_retransmits_total', 'TCP segments that were sent again.', totals, {
      name: 'retransmits',
      labels: ({ source, destination }) => ({ source, destination }),
    }),
  ];
}

function summed(
  name: string,
  help: string,
  totals: readonly Total[],
  column: { readonly name: keyof Counts; readonly labels: (total: Total) => Labels },
): Metric {
  const groups = Map.groupBy(totals, (total) => Object.values(column.labels(total)).join('\n'));
  const samples = [...groups.values()].flatMap((group) => {
    const [first] = group;
    const value = group.reduce((sum, { counts }) => sum + counts[column.name], 0);
    return first === undefined ? [] : [[column.labels(first), value] as const];
  });
  return { name, help, kind: 'counter', samples };
}
