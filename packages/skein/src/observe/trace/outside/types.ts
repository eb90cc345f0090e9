/** The results of the experiments with an address that belongs to no task. */
import type { Pings } from '../../facts/ping.ts';
import type { Drop } from '../../model/trace.ts';

export type Answer = 'accepted' | 'reset' | 'none';

/** The route that a kernel chooses. */
export type Way = {
  readonly link: string;
  /** The sender's own address on that way. */
  readonly source: string;
  /** The router; '' if the address is on the link itself. */
  readonly gateway: string;
  /** The sender has the address itself. */
  readonly isOwn: boolean;
  /** The subnet of the link that contains the address or the router; '' if it has none. */
  readonly subnet: string;
  /** The router, or the address on the link, has not answered ARP. */
  readonly isUnresolved: boolean;
};

export type Trial = {
  readonly node: string;
  /** Short name of the container. */
  readonly client: string;
  readonly address: string;
  readonly port: number;
  /** The service or container of this swarm that publishes a port with this number. */
  readonly publisher: string | undefined;
  /** A node of this swarm has the address. */
  readonly isNode: boolean;
  readonly container: {
    readonly way: Way;
    /** The network of the way's link. `direct`: macvlan or ipvlan, whose packets do not pass the host. */
    readonly network: { readonly name: string; readonly kind: 'overlay' | 'bridge' | 'direct' };
    /** One for each SYN. */
    readonly answers: readonly Answer[];
    readonly microseconds: number | null;
    /** A small one, and one of `size` bytes. Undefined over IPv6, and if policy allows none. */
    readonly pings: Pings | undefined;
    readonly size: number;
  };
  /** Undefined if the container's SYNs were accepted. */
  readonly host: HostTrial | undefined;
  /** Where the container's SYNs and their replies were seen. */
  readonly seen: {
    readonly hasLeftContainer: boolean;
    /** The link of the host that was watched, and their source address there. */
    readonly link: string;
    readonly leftHostAs: string | undefined;
    readonly hasReplyAtHost: boolean;
  };
  readonly drops: readonly Drop[];
  /** Rules of other programs that have changed an address of the SYNs. */
  readonly translations: readonly string[];
};

export type HostTrial = {
  /** Of the host's own packets. Undefined without a route. */
  readonly way: Way | undefined;
  /** That way leads to a bridge of Skein. */
  readonly isToBridge: boolean;
  /** The link of the host's default route; '' without one. */
  readonly defaultLink: string;
  /** Undefined if the container's packets do not pass the host. */
  readonly forwarding:
    | {
        /** The bridge at which they arrive, the link by which the kernel sends them on, and that for replies; '' for none. */
        readonly from: string;
        readonly to: string;
        readonly back: string;
        readonly isOn: boolean;
      }
    | undefined;
  /** Undefined if the host has sent no SYN. */
  readonly answer: Answer | undefined;
  /** Another address, from which the reply to its SYN came. */
  readonly stranger: string | undefined;
  /** The addresses at which programs of the host listen on the port, if the address is its own. */
  readonly listeners: readonly string[];
  /** The host has the address, on any link. */
  readonly hasAddress: boolean;
};
