/** The way of replies to clients of published ports. New fields are optional, and the meaning of a field never changes. */

/** The kernel's route for a reply in one namespace. */
export type ReplyStep = {
  /** `entrance`: of the routing mesh. `container`: one with a port of its own on the host. */
  readonly place: 'entrance' | 'container' | 'host';
  /** The file of the entrance's namespace. */
  readonly namespace?: string | undefined;
  /** The link of the route. Empty without a route. */
  readonly link: string;
  readonly gateway?: string | undefined;
  /** Only if the client seems to be on the link itself: the subnet (CIDR), and its network or bridge. */
  readonly subnet?: string | undefined;
  readonly network?: string | undefined;
  /** The link belongs to an overlay network. */
  readonly isOverlay?: boolean | undefined;
  /** Only if a rule has chosen another table than `main`. */
  readonly table?: number | undefined;
};

export type ReplyWay = {
  /** Plain address. */
  readonly client: string;
  /** Published TCP port. */
  readonly port: number;
  /** The service or standalone container; '' if the host does not know it. */
  readonly publisher: string;
  /** The host's link by which requests come, and the gateway of its default route. Absent if that is unknown. */
  readonly arrival?: { readonly link: string; readonly router?: string | undefined } | undefined;
  /** They end where the reply leaves the host, or goes astray. */
  readonly steps: readonly ReplyStep[];
  /** The fault of the last step. */
  readonly fault?: 'subnet' | 'other link' | 'no route' | undefined;
  /** The host's rp_filter drops the requests. They were captured at `arrival`; otherwise that link has the address that they ask for. */
  readonly isFiltered?: boolean | undefined;
};

/** A client whose handshakes do not complete, and whose replies go astray. */
export type FailingClient = ReplyWay & { readonly attempts: number };
