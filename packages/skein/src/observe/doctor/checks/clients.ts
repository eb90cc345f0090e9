/** Clients of published ports whose replies go astray. One finding stands for all nodes and services with the same route. */

import { explainReply, placeText, stepText } from '../../causes/replies.ts';
import type { FailingClient, ReplyStep } from '../../model/client-facts.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind, type Texts } from '../kind.ts';
import type { View } from '../view.ts';

type Failure = FailingClient & { readonly hostname: string; readonly last: ReplyStep };

const mostNamed = 3;
const common = { check: 'ports', explains: ['traffic'], hitsEachService: true } as const;

const kinds = {
  subnet: findingKind(
    {
      ...common,
      name: 'clients-in-subnet',
      reports:
        "clients of a published TCP port get no reply, because their addresses are in the subnet of a bridge or of a container's network",
    },
    (first: Failure, all: readonly Failure[]) =>
      textsOf(
        `clients of published ports overlap the subnet ${first.last.subnet} of ${first.last.network}`,
        first,
        all,
      ),
  ),
  'other link': findingKind(
    {
      ...common,
      name: 'replies-by-other-link',
      reports:
        'handshakes with a published TCP port fail, and the replies leave by another link than the requests came, or rp_filter drops the requests',
    },
    (first: Failure, all: readonly Failure[]) =>
      textsOf(
        `${ownerOf(first)}: replies to clients of published ports leave by another link, ${first.last.link}`,
        first,
        all,
      ),
  ),
  'no route': findingKind(
    {
      ...common,
      name: 'no-route-to-clients',
      reports: 'clients of a published TCP port get no reply, because no route leads back',
    },
    (first: Failure, all: readonly Failure[]) =>
      textsOf(`${ownerOf(first)}: no route leads back to clients of published ports`, first, all),
  ),
};

const unread = findingKind(
  {
    name: 'clients-not-checked',
    check: 'ports',
    reports: 'a host could not read the handshakes of its published ports',
  },
  (hostname: string, error: string) => ({
    severity: 'note',
    subject: `${hostname}: the clients of its published ports were not checked`,
    seen: error,
    remedy: `run skein doctor again. If the error stays, on ${hostname}: modprobe nf_conntrack_netlink`,
    about: { nodes: [hostname] },
  }),
);

export const checkClients = (view: View): Finding[] => [
  ...failingClientsOf(view),
  ...view.hosts.flatMap(({ node, clientsError }) => (clientsError ? unread(node.hostname, clientsError) : [])),
];

function failingClientsOf(view: View): Finding[] {
  const failures = view.hosts.flatMap(({ node: { hostname }, failingClients = [] }) =>
    failingClients.flatMap((client): Failure | [] => {
      const last = client.steps.at(-1);
      return last === undefined || view.skipsTraffic(client.publisher) ? [] : { ...client, hostname, last };
    }),
  );
  return [...Map.groupBy(failures, routeOf).values()].flatMap((all) => {
    const [first] = all;
    // A later version may know further faults.
    return (first?.fault && kinds[first.fault]?.(first, all)) ?? [];
  });
}

const ownerOf = ({ last, publisher, hostname }: Failure): string =>
  last.place === 'container' ? `${publisher} on ${hostname}` : hostname;

const routeOf = (failure: Failure): string =>
  failure.fault === 'subnet'
    ? [failure.last.subnet, failure.last.network].join()
    : [failure.fault, ownerOf(failure), failure.last.link].join();

function listOf(values: readonly string[]): string {
  const different = [...new Set(values)];
  return `${different.slice(0, mostNamed).join(', ')}${different.length > mostNamed ? ', …' : ''}`;
}

function textsOf(subject: string, first: Failure, all: readonly Failure[]): Texts {
  const services = [...new Set(all.map(({ publisher }) => publisher))].filter(Boolean).sort();
  const attempts = all.reduce((sum, each) => sum + each.attempts, 0);
  const clients = listOf(all.map(({ client }) => client));
  const ports = listOf(all.map(({ hostname, port }) => `${hostname}:${port}`));
  return {
    severity: 'fail',
    subject,
    affects: `connections from ${clients} to ${listOf(services) || ports}`,
    seen: `${attempts} attempts to connect to ${ports} have not completed their handshakes`,
    tested: first.steps.map(
      (step) => `the route to ${first.client} ${placeText(step, first, first.hostname)}: ${stepText(step)}`,
    ),
    ...explainReply(first, first.last, first.hostname),
    about: { services, nodes: [...new Set(all.map(({ hostname }) => hostname))].sort() },
  };
}
