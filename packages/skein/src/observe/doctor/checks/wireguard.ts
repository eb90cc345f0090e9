/** Hosts that WireGuard cannot connect. */

import type { Finding } from '../../model/findings.ts';
import { findingKind } from '../kind.ts';
import { between, type View } from '../view.ts';

const noHandshake = findingKind(
  {
    name: 'wireguard-silent',
    check: 'tunnel',
    reports: 'two hosts without a WireGuard handshake in three minutes',
    explains: ['traffic', 'members', 'records'],
  },
  (here: string, there: string, endpoint: string, port: string) => ({
    severity: 'fail',
    subject: `${between(here, there)}: no WireGuard handshake`,
    affects: 'all connections between containers on these hosts, and their names and virtual IPs',
    possible: [
      {
        cause: `a firewall drops ${port}`,
        test: `on ${here}: ping -c 3 ${endpoint} gets answers, and on ${there}: ip -brief address lists that address`,
        remedy: `open ${port} on one of the two hosts`,
      },
      {
        cause: 'both hosts are behind NAT',
        test: `on ${there}: ip -brief address does not list ${endpoint}`,
        remedy: `forward ${port} to one of them`,
      },
      { cause: `${there} or its daemon is down`, test: `on ${there}: docker info fails, or the host is off` },
    ],
    about: { nodes: [here, there] },
  }),
);

export function checkWireguard(view: View): Finding[] {
  const all = view.hosts.flatMap(({ node, wireguard = [] }) =>
    wireguard
      .filter(({ works }) => !works)
      .map(({ address, endpoint }) => {
        const name = view.host(address);
        return noHandshake(node.hostname, name === address ? view.host(endpoint) : name, endpoint, view.tunnelPort);
      }),
  );
  return [...Map.groupBy(all, ({ subject }) => subject).values()].flatMap((same) => same.slice(0, 1));
}
