/** Hosts that WireGuard cannot connect. */
import type { Finding } from '../types.ts';
import { between, type View } from '../view.ts';

export function checkWireguard(view: View): Finding[] {
  const broken = view.hosts.flatMap(({ node, wireguard = [] }) =>
    wireguard
      .filter(({ works }) => !works)
      .map(({ address, endpoint }) => {
        const name = view.host(address);
        return between(node.hostname, name === address ? view.host(endpoint) : name);
      }),
  );
  return [...new Set(broken)].map((hosts) => ({
    check: 'tunnel',
    severity: 'fail',
    subject: `${hosts}: no WireGuard handshake`,
    affects: 'all connections between containers on these hosts, and their names and virtual IPs',
    cause: `a firewall drops ${view.tunnelPort}, both hosts are behind NAT, or one of them is down`,
    remedy: `open ${view.tunnelPort} on one of the two hosts; if both are behind NAT, forward the port to one of them`,
  }));
}
