/** Finds namespaces and links of Skein that belong to no container and no network. */
import { existsSync, readdirSync } from 'node:fs';
import { basename } from 'node:path';
import { type NetworkNamespace, RouteSocket } from '@skein/netlink';
import { isOurAlias, loadBalancerNamespaceName, networkNamespaceName } from '../../net/links/index.ts';
import { wireguardNamespaceNames } from '../../net/overlay/index.ts';
import type { OverlayDriver } from '../../net/overlay/types.ts';
import { type ContainerReport, containerNamespaceName, ingressSandboxId } from '../../net/sandbox/index.ts';

export interface OwnedThings {
  readonly host: NetworkNamespace;
  /** Folder of the namespace files. */
  readonly namespaceDirectory: string;
  readonly overlay: Pick<OverlayDriver, 'networks' | 'containers'>;
  readonly containers: readonly ContainerReport[];
}

export function leftoversOf({ host, namespaceDirectory, overlay, containers }: OwnedThings): string[] {
  const networks = overlay.networks().map(({ network }) => network.id);
  const attached = overlay.containers();
  const namespaces = new Set([
    ...containers.map(({ networkNamespace }) => basename(networkNamespace)),
    ...attached.map(({ networkNamespace }) => basename(networkNamespace)),
    ...wireguardNamespaceNames,
    // The entrance to the routing mesh has its namespace before it can be opened.
    containerNamespaceName(ingressSandboxId),
    ...networks.flatMap((id) => [networkNamespaceName(id), loadBalancerNamespaceName(id)]),
  ]);
  const files = existsSync(namespaceDirectory) ? readdirSync(namespaceDirectory) : [];
  const owners = new Set([
    ...containers.map(({ containerId }) => containerId),
    ...attached.map(({ containerId }) => containerId),
  ]);
  using route = RouteSocket.open(host);
  const links = route.links.list().filter(({ alias }) => {
    const [, network = '', owner = ''] = alias?.split(':') ?? [];
    // Bridges and VLAN links belong to networks, which may have no containers.
    if (!isOurAlias(alias) || owner === 'bridge' || network === 'parent') return false;
    return owner === 'gate' ? !networks.includes(network) : !owners.has(owner);
  });
  return [
    ...files.filter((name) => !namespaces.has(name)).map((name) => `namespace ${namespaceDirectory}/${name}`),
    ...links.map(({ name }) => `link ${name}`),
  ];
}
