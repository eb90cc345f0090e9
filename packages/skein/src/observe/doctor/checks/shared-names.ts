/** A stack's services call each other by short names, which another stack may have, too. dockerd does not prefer the own one. */
import type { ClusterFacts } from '../../model/facts.ts';
import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import type { View } from '../view.ts';

type Service = ClusterFacts['services'][number];

const leadsElsewhere = findingKind(
  {
    name: 'name-of-other-stack',
    check: 'names',
    reports: 'on dockerd, a name that leads to a service of another stack',
  },
  (
    { client, meant, stranger }: Record<'client' | 'meant' | 'stranger', Service>,
    name: string,
    network: string,
    isMixed: boolean,
  ) => ({
    severity: 'warn',
    subject: `"${name}" leads to ${stranger.name}, ${isMixed ? 'and also' : 'not'} to ${meant.name}`,
    affects: `the tasks of ${client.name} on nodes with dockerd, if they use that name`,
    because: isMixed
      ? `both have the name on the network ${network}`
      : `${stranger.name} has the name on the network ${network}, which is searched first`,
    remedy: `let ${client.name} use the name ${meant.name}, and give it the label skein.doctor.skip=names; or rename one of the two`,
    about: { services: [client.name, meant.name, stranger.name] },
  }),
);

/** Many stacks have a `web` on the network of their proxy. That matters only to a client in one of these stacks. */
export function checkSharedNames(view: View): Finding[] {
  const { services = [], networks = [] } = view.snapshot.cluster ?? {};
  const named = services.flatMap((service) =>
    (service.names ?? []).flatMap(({ networkId, names }) => names.map((name) => ({ service, networkId, name }))),
  );
  const owners = Map.groupBy(named, ({ networkId, name }) => `${networkId} ${name}`);
  const byStack = Map.groupBy(named, ({ service }) => service.stack);
  const findings = new Map<string, Finding>();
  const clients = services.filter(({ stack, isOnDockerd }) => stack !== undefined && isOnDockerd);
  for (const client of clients.filter(({ name }) => !view.skips(name, 'names'))) {
    for (const { service: meant, networkId: home, name } of byStack.get(client.stack) ?? []) {
      if (meant === client || !client.networks.includes(home)) continue;
      const first = client.names?.find(({ networkId }) => owners.has(`${networkId} ${name}`))?.networkId;
      const found = (owners.get(`${first} ${name}`) ?? []).map(({ service }) => service);
      const stranger = found.find(({ stack }) => stack !== client.stack);
      if (stranger === undefined) continue;
      const network = networks.find(({ id }) => id === first)?.name ?? '';
      const finding = leadsElsewhere({ client, meant, stranger }, name, network, found.includes(meant));
      findings.set(finding.subject, finding);
    }
  }
  return [...findings.values()];
}
