/** Keeps this host's tasks apart on the ingress network: they only answer there, and only from their own addresses. */
import { type NetworkNamespace, NftablesError, RouteSocket } from '@skein/netlink';
import { errorText, noteBpfRefusal, SkeinError } from '../../../base/index.ts';
import { plainAddresses } from '../../links/index.ts';
import { ManagedTable } from '../../nftables/index.ts';
import { attachSourceCheck, hasSourceCheck } from '../guard/index.ts';
import type { OverlayHost } from '../overlay-host.ts';
import type { StoredEndpoint } from '../state.ts';
import { ingressTable } from './table.ts';

export class IngressFilter {
  readonly #host: OverlayHost;
  readonly #namespaceName: string;
  /** Names of the tasks' ports on the bridge. BOUNDED by the containers of this host. */
  readonly #ports = new Set<string>();
  #open: { readonly namespace: NetworkNamespace; readonly table: ManagedTable<readonly string[]> } | undefined;

  constructor(host: OverlayHost, namespaceName: string) {
    this.#host = host;
    this.#namespaceName = namespaceName;
  }

  /** Call it before the endpoint's port is up. @throws as `apply`. */
  add(endpoint: StoredEndpoint): void {
    this.#ports.add(endpoint.portName);
    this.apply();
    this.#checkSource(endpoint);
  }

  delete(port: string): void {
    if (this.#ports.delete(port) && this.#open) this.apply();
  }

  /** @throws SkeinError FailedPrecondition if the kernel has no nftables for bridges. */
  apply(): void {
    // An earlier daemon's table stays until all its tasks are known.
    if (this.#host.enforcement.isAdopting || (this.#ports.size === 0 && !this.#open)) return;
    try {
      this.#table().apply([...this.#ports]);
    } catch (cause) {
      if (!(cause instanceof NftablesError)) throw cause;
      const why = `this kernel needs CONFIG_NF_TABLES_BRIDGE: ${errorText(cause)}`;
      throw new SkeinError('FailedPrecondition', `cannot keep tasks apart on the ingress network, ${why}`, { cause });
    }
  }

  /** The table stays as it is. */
  close(): void {
    if (this.#open === undefined) return;
    this.#host.tables.release(this.#open.table);
    this.#open.table[Symbol.dispose]();
    this.#open.namespace[Symbol.dispose]();
    this.#open = undefined;
  }

  /** Otherwise a task could claim another one's address by ARP, and get its clients. */
  #checkSource(endpoint: StoredEndpoint): void {
    const { namespaces, enforcement, logger } = this.#host;
    using namespace = namespaces.open(this.#namespaceName);
    using route = RouteSocket.open(namespace);
    const port = { namespace, index: route.links.get(endpoint.portName)?.index ?? 0 };
    try {
      if (hasSourceCheck(port)) return;
      attachSourceCheck(port, { addresses: plainAddresses(endpoint), mac: endpoint.mac }, enforcement.attachment);
    } catch (error) {
      noteBpfRefusal('ingress', error, logger);
    }
  }

  #table(): ManagedTable<readonly string[]> {
    using present = this.#host.namespaces.open(this.#namespaceName);
    if (this.#open?.namespace.equals(present)) return this.#open.table;
    this.close();
    const namespace = this.#host.namespaces.open(this.#namespaceName);
    this.#open = { namespace, table: ManagedTable.open(namespace, ingressTable) };
    this.#host.tables.keep(this.#open.table, 'of the ingress network');
    return this.#open.table;
  }
}
