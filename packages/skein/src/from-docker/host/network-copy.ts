/** A namespace with the names and subnets of the host's links. An engine's own code can try to create networks in it. */
import { NetworkNamespace, RouteSocket } from '@skein/netlink';
import { hostRoutes } from '../../net/links/index.ts';

/** @param leaving names of the links that the old engine takes with it. */
export function copyOfHostNetwork(leaving: readonly string[]): NetworkNamespace {
  using host = RouteSocket.open();
  using opened = new DisposableStack();
  const copy = opened.use(NetworkNamespace.temporary());
  using inside = RouteSocket.open(copy);
  const routes = hostRoutes().filter(({ isOnLink, destination }) => isOnLink && !destination.startsWith('fe80:'));
  for (const { name, kind, master } of host.links.list()) {
    const isOfContainer = kind === 'veth' && master !== undefined;
    if (name === 'lo' || isOfContainer || leaving.includes(name)) continue;
    // Every kernel that runs containers has bridges, and they can be parents of other links.
    const { index } = inside.links.create({ kind: 'bridge', name, up: true });
    for (const { destination } of routes.filter(({ device }) => device === name))
      inside.routes.replace({ destination, index });
  }
  opened.move();
  return copy;
}
