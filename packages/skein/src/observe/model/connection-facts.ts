/** Facts about the connections and DNS queries that containers attempt. The rules of facts.ts apply. */
import type { Cause } from './trace.ts';

/** How a DNS server has answered queries for outside names in the last 45 s. */
export type DnsServerFacts = {
  /** '' stands for queries without any server to ask. */
  readonly address: string;
  /** A container's option `--dns` names it. */
  readonly fromContainer: boolean;
  /** Queries by result. NXDOMAIN is an answer. `slow`: answered after half a second or more. */
  readonly counts: {
    readonly answered: number;
    readonly slow: number;
    readonly timeout: number;
    readonly unreachable: number;
    readonly servfail: number;
    readonly refused: number;
  };
  readonly slowestMs: number;
  /** Periods of 5 s with slow answers. */
  readonly slowPeriods: number;
  /** Failures since its last answer, also before the 45 s. */
  readonly failuresInRow: number;
  /** Time since the last query that failed or was slow. */
  readonly quietMs: number;
  /** It has answered the last query in time. */
  readonly isRecovered: boolean;
};

/** TCP connections over IPv4, as the sockets of a host's containers see them. */
export type ConnectionFacts = {
  /** Names of containers whose label `skein.doctor.skip` has `traffic`. */
  readonly skipped: readonly string[];
  /** Between containers on overlay networks, only connections without a local port are listed. */
  readonly failed: readonly FailedConnections[];
  /** The other failures between containers on overlay networks. The flows have them, too, with the names of the servers. */
  readonly onOverlay?: readonly FailedConnections[];
  /** Connections to the container's own loopback address. `isOnHost`: a program of the host listens on that port. */
  readonly toItself?: readonly (FailedConnections & { readonly isOnHost: boolean })[];
  readonly stalled?: readonly StalledConnections[];
  /** Containers without a default route whose kernel has found no route. `count` is since their start. */
  readonly unrouted: readonly {
    readonly name: string;
    readonly service: string;
    readonly count: number;
    /** None of its networks leads to the outside. */
    readonly isInternal: boolean;
  }[];
};

export type Ends = {
  /** Of the container. `service` is '' for a standalone one. */
  readonly name: string;
  readonly service: string;
  readonly address: string;
  readonly port: number;
};

/** The connections of one container to one address and port in the last minute, from the first failure on. */
export type FailedConnections = Ends & {
  readonly connected: number;
  readonly refused: number;
  /** A router has reported that the address is unreachable or forbidden. */
  readonly unreachable: number;
  readonly unanswered: number;
  /** The container had no free local port. */
  readonly portless: number;
  /** Time since the last failure was counted. */
  readonly quietMs: number;
  /** The last connection succeeded. */
  readonly isRecovered: boolean;
  /** A policy rule has denied them. */
  readonly isDenied: boolean;
  /** The container's range of local ports, and its sockets: open, and in TIME_WAIT. Only if `portless` is not 0. */
  readonly localPorts?: {
    readonly first: number;
    readonly last: number;
    readonly open: number;
    readonly waiting: number;
  };
};

/** Open connections of one container to one address and port whose data has not been acknowledged for seconds. */
export type StalledConnections = Ends & {
  readonly count: number;
  /** The fewest bytes that one of them waits to deliver. */
  readonly leastBytes: number;
};

/** An experiment with the ends of failing connections. It is a trace from their container to their address and port. */
export type Experiment = Ends & {
  /** '' if the probes were answered as they should be. */
  readonly problem: string;
  readonly cause?: Cause | undefined;
  /** No task that takes traffic has the address. */
  readonly isOutside?: boolean;
  /** Undefined if that is unknown. */
  readonly answersFullSize?: boolean | undefined;
  /** The container's answer for the name that the address had until some minutes ago. */
  readonly lookup?: { readonly name: string; readonly addresses: readonly string[] };
};

export type SettingsFacts = {
  /** Containers with the network of another one, which they have lost when that one stopped. */
  readonly stranded: readonly {
    readonly name: string;
    readonly owner: string;
    readonly state: 'restarted' | 'stopped' | 'removed';
  }[];
  /** Containers with the variable `http_proxy`, and the items of their `no_proxy`. */
  readonly proxied: readonly {
    readonly name: string;
    readonly service: string;
    readonly exceptions: readonly string[];
  }[];
};

export const experimentsQuestion = 'experiments';
export const experimentsPerHost = 4;

export const isLoopback = (address: string): boolean => address.startsWith('127.') || address === '::1';
