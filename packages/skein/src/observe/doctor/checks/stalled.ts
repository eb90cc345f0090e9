/** Open connections whose data is not acknowledged. An experiment with a new connection tells their causes apart. */

import { isFailing } from '../../causes/failing.ts';
import { renewCommand } from '../../causes/remedies.ts';
import { smallMtu } from '../../causes/unsteady.ts';
import type { StalledConnections } from '../../model/connection-facts.ts';
import type { HostFacts } from '../../model/facts.ts';
import type { Finding, Possibility } from '../../model/findings.ts';
import { experimentOn, explanationOf } from '../experiments.ts';
import { clientOf, ownerOf, partsOf } from '../failures.ts';
import { findingKind } from '../kind.ts';
import { plural, shortName, type View } from '../view.ts';

/** Every link carries packets with this much data (RFC 879). */
const smallBytes = 536;

export function checkStalled(view: View, host: HostFacts): Finding[] {
  const { stalled = [], failed = [], onOverlay = [] } = host.connections ?? {};
  // If new connections fail, too, their finding says it all.
  const failing = [...failed, ...onOverlay].filter(isFailing);
  return stalled
    .filter((each) => !view.skipsTraffic(clientOf(each)))
    .filter(({ name, address }) => !failing.some((each) => each.name === name && each.address === address))
    .map((each) => hanging(view, host, each));
}

const hanging = findingKind(
  {
    name: 'connections-hang',
    check: 'traffic',
    reports: "the data of a container's open connection to a server was sent four times in vain",
  },
  (view: View, host: HostFacts, stalled: StalledConnections) => {
    const { address, port, count, leastBytes } = stalled;
    const { hostname } = host.node;
    const [client, server] = [clientOf(stalled), ownerOf(view.snapshot, address)?.name];
    const experiment = experimentOn(view.snapshot, stalled);
    const otherwise = [
      ...(leastBytes > smallBytes && server === undefined && !experiment?.answersFullSize
        ? [smallMtu(hostname, address, "the container's networks")]
        : []),
      ...forgotten(hostname, stalled),
    ];
    const symptom = `the connections are open, but their data (${leastBytes} bytes or more) is not acknowledged`;
    return {
      severity: 'warn',
      subject: `open connections from ${client} to ${server ?? `${address}:${port}`} hang`,
      affects: `${plural(count, 'connection')} of ${shortName(stalled)} on ${hostname}`,
      ...explanationOf(symptom, experiment, otherwise),
      ...partsOf(host, stalled, server),
      flow: { client, server: server ?? 'outside' },
    };
  },
);

function forgotten(hostname: string, stalled: StalledConnections): Possibility[] {
  const { name, service, address } = stalled;
  const setting = 'net.ipv4.tcp_keepalive_time=60';
  const keepalive =
    service === ''
      ? `create ${name} again with --sysctl ${setting}`
      : `docker service update --sysctl-add ${setting} ${service}`;
  return [
    {
      cause: 'a NAT router or firewall on the way forgets idle connections after a timeout',
      test: 'it happens again after each pause of some minutes, and never to a busy connection',
      remedy: `turn on TCP keepalive in the program, and: ${keepalive}`,
    },
    {
      cause: `the old connections lost their state once: a firewall was reloaded, or the server or ${hostname} changed its address`,
      test: `on ${hostname}, a change shows at the time: journalctl --since -20min; conntrack -L -d ${address}`,
      remedy: renewCommand(stalled),
    },
  ];
}
