/** The ports of this host's endpoints: the host's ends of their links. */
import { type Link, NetworkNamespace, RouteSocket } from '@skein/netlink';
import { ignoring } from '../../../base/errors.ts';
import type { Counts, PairKey, PairValue } from './records.ts';

/** A network whose endpoints are counted. */
export interface CountedNetwork {
  readonly id: string;
  /** nsfs file of the namespace with the ports; undefined for the host's own. */
  readonly namespace: string | undefined;
  /** CIDRs. All other addresses are the outside. */
  readonly subnets: readonly string[];
  /** The other end is not counted, so packets in both directions are. */
  readonly bothWays: boolean;
  /** Aliases of the ports. They stay when a daemon adopts the links of an earlier one. */
  readonly ports: readonly string[];
}

/** The traffic that an endpoint has sent to a peer since the last reading. */
export interface PairCount extends PairValue {
  readonly key: PairKey;
  readonly networkId: string;
  /** Alias of the endpoint's port. */
  readonly port: string;
  /** Since the pair exists. They tell client and server apart. */
  readonly total: Counts;
}

/** The counts since the last reading. */
export interface Reading {
  /** Pairs with packets. */
  readonly pairs: readonly PairCount[];
  /** Packets of pairs that had no room. */
  readonly rest: Counts;
}

/** Disposing of it lets the kernel go on counting for the next daemon. */
export interface PortCounters extends Disposable {
  /** Whether it tells with whom an endpoint talks. */
  readonly knowsPeers: boolean;
  /** Counts on all ports of the network. Safe to repeat: it looks only for ports that it has not found yet. */
  follow(wanted: CountedNetwork): void;
  /** Makes `follow` look for this port again. A restarted container has a new link with the same alias. */
  renew(alias: string): void;
  /** Forgets networks that are gone. */
  retain(ids: ReadonlySet<string>): void;
  read(): Reading;
}

/** Calls `action` for each link. Does nothing if the namespace is gone; skips links that disappear. */
export function onPorts(
  host: NetworkNamespace,
  path: string | undefined,
  action: (namespace: NetworkNamespace, link: Link, alias: string) => void,
): void {
  using opened = new DisposableStack();
  ignoring(['ENOENT', 'EINVAL'], () => {
    const namespace = path === undefined ? host : opened.use(NetworkNamespace.open(path));
    const route = opened.use(RouteSocket.open(namespace));
    for (const link of route.links.list()) {
      ignoring(['ENODEV'], () => action(namespace, link, link.alias ?? ''));
    }
  });
}
