/** Facts about a host's tunnels, networks and containers. The rules of facts.ts apply. */

/** Firewall rules of other programs that packets skip. */
export type SkippedRules = {
  /** VTEPs of the hosts with which the fast path exchanges packets. */
  readonly fastPathHosts: readonly string[];
  /** Rules that restrict the tunnels' port. A selective one drops some packets of a tunnel, and the others all or none. */
  readonly tunnel: readonly { readonly rule: string; readonly isSelective: boolean }[];
  /** Commands whose chain DOCKER-USER has rules, but is not called: `iptables-legacy`. */
  readonly userChains: readonly string[];
  /** Errors of commands that list rules. */
  readonly unread: readonly string[];
};

/** Published ports that refuse IPv6 clients, because a rule limits them for IPv4. */
export type ClosedPortFacts = {
  readonly protocol: string;
  readonly first: number;
  readonly last: number;
  /** Names of the links whose clients are refused. */
  readonly links: readonly string[];
  readonly rule: string;
};

export type WireguardFacts = {
  /** Inside the tunnel. */
  readonly address: string;
  /** Outside, without the port. */
  readonly endpoint: string;
  /** The hosts have exchanged keys in the last three minutes. */
  readonly works: boolean;
};

/** Packets to containers on another host, over the tunnel. */
export type TunnelFacts = {
  /** The other host's VTEP. */
  readonly address: string;
  readonly network: string;
  readonly path: 'kernel' | 'fast path';
  /** The network is encrypted: packets between the hosts are ESP. */
  readonly encrypted?: boolean;
  /** Whether small TCP packets are answered, and if they are not, whether a ping is. */
  readonly arrives: boolean;
  readonly answersPing?: boolean;
  /** The link of this host that carries the tunnel. Only if nothing arrives. */
  readonly link?: string;
  /** MTU of the network, and the largest packet that was answered. */
  readonly size: number;
  readonly largest: number;
  /** Many small probes, each sent once. */
  readonly burst?: { readonly sent: number; readonly lost: number };
};

/** An attempt to reach another node. */
export type ReachFacts = {
  readonly address: string;
  /** '' if it accepts connections to the gossip port, or else the error. */
  readonly tcp: string;
  /** Whether it answers gossip over UDP. */
  readonly udp: boolean;
  /** Of the TCP handshake, in microseconds. */
  readonly roundTripUs?: number;
};

/** An overlay network on a host. */
export type NetworkFacts = {
  readonly id: string;
  readonly name: string;
  /** CIDR. */
  readonly subnets: readonly string[];
  /** Plain address of this node's load balancer. */
  readonly loadBalancer: string;
  /** Rows that differ from the records. */
  readonly rows: readonly {
    readonly table: string;
    readonly key: string;
    readonly expected?: string | undefined;
    readonly actual?: string | undefined;
  }[];
  /** When other programs had changed rows; milliseconds since the epoch. */
  readonly repairs: readonly number[];
  /** Equal on all hosts that have the same records. */
  readonly digest: string;
  /** Addresses that the host announces in gossip but does not have, and the reverse. */
  readonly announced?: { readonly unknown: readonly string[]; readonly missing: readonly string[] };
};

export type ContainerFacts = {
  readonly id: string;
  readonly name: string;
  /** Name and ID of its service; '' for a standalone container. */
  readonly service: string;
  readonly serviceId: string;
  /** When it started; milliseconds since the epoch. Null if it does not run. */
  readonly started: number | null;
  /** It is healthy, and other containers find it. */
  readonly takesTraffic: boolean;
  readonly endpoints: readonly {
    readonly networkId: string;
    readonly network: string;
    /** Plain address. */
    readonly address: string;
    readonly mac: string;
    readonly isIngress?: boolean;
    /** Only for a link directly on a network of the host, which other hosts may share. */
    readonly driver?: 'macvlan' | 'ipvlan';
    /** The differences from the settings in the container's namespace. */
    readonly faults: readonly string[];
  }[];
  readonly publishes: readonly PublicationFacts[];
  /** It may have packet filter rules of its own (CAP_NET_ADMIN), which can forward published ports. */
  readonly filtersPackets?: boolean;
  /** Virtual IPs whose connections lead to the wrong tasks. */
  readonly balances: readonly {
    readonly virtualIp: string;
    readonly expected: readonly string[];
    readonly actual: readonly string[];
  }[];
  /** It is a new task: connections to its closed ports wait for at most this many milliseconds. */
  readonly waitsMs?: number | undefined;
  /** Its listening TCP sockets. Absent if they are unknown, or too many. */
  readonly listening?: readonly { readonly address: string; readonly port: number }[];
  /** Listening sockets with more waiting connections than they accept. */
  readonly fullQueues?: readonly { readonly port: number; readonly waiting: number }[];
  /** TCP ports on which connections have waited for a second, and the program has accepted none. */
  readonly stalledPorts?: readonly number[];
  /** `paused`: by `docker pause`. `stopped`: a signal has stopped one of its processes. */
  readonly condition?: 'paused' | 'stopped' | undefined;
  /** Rules in its namespace that drop packets. Others made them, because the container itself may not. */
  readonly firewall?: readonly string[];
  /** Names of containers, services or the host that it looked up in vain in the last minutes. */
  readonly unknownNames: readonly {
    readonly name: string;
    readonly count: number;
    /** It has asked again and again, also in the last seconds. */
    readonly isOngoing?: boolean;
    /** It has not asked for a minute. */
    readonly isOver?: boolean;
    /** The host's /etc/hosts has the name. */
    readonly isInHostsFile?: boolean;
  }[];
};

/** A published port, and the programs that listen on the port of the container to which it leads. */
export type PublicationFacts = {
  readonly protocol: string;
  readonly publishedPort: number;
  readonly targetPort: number;
  /** A program listens on the target port with the other one of TCP and UDP. */
  readonly hasOtherProtocol?: boolean;
  readonly listeners: readonly {
    readonly address: string;
    /** Connections that the program has not accepted, and how many may wait. */
    readonly waiting: number;
    readonly limit: number;
  }[];
};

export type PortFacts = {
  readonly protocol: string;
  readonly port: number;
  /** The service or container that publishes it. */
  readonly publisher: string;
  readonly reason: string;
};

export type RepairFacts = {
  readonly area: 'balancing' | 'names' | 'ports';
  /** Completes "the nft table …". */
  readonly what: string;
  /** Milliseconds since the epoch. */
  readonly times: readonly number[];
};
