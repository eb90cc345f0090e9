/** The answers of the routes below `/skein/policy`, as plain JSON. */
import type { Suggestion } from './suggest.ts';
import type { Decision } from './types.ts';

export interface PolicyStatus {
  /** The version of the managers' rules. Empty if there are none. */
  readonly version: string;
  readonly nodes: readonly {
    readonly hostname: string;
    /** `unsupported`: a dockerd. `unknown`: the node did not answer. */
    readonly state: 'current' | 'outdated' | 'failed' | 'unsupported' | 'unknown';
    /** The version that the node enforces. */
    readonly version: string;
    readonly problem: string;
  }[];
  /** Stored labels that are invalid, and names in rules that match no service. */
  readonly warnings: readonly string[];
}

export interface PolicyCheck {
  /** One for each network that both share; one without a network for an address. */
  readonly decisions: readonly (Decision & { readonly network: string; readonly command?: string })[];
  readonly warnings: readonly string[];
}

export interface PolicyReach {
  /** The other services on the client's networks, once for each network. */
  readonly servers: readonly {
    readonly name: string;
    readonly network: string;
    /** The only ports that the client reaches, such as `5432` or `53/udp`; perhaps none. Absent if it reaches all. */
    readonly ports?: readonly string[];
    /** A rule in audit mode would deny some of these connections. */
    readonly audited: boolean;
  }[];
}

export interface PolicySuggestions {
  readonly suggestions: readonly Suggestion[];
  /** RFC 3339: since when all answering nodes have audited all of these. */
  readonly since: string;
  /** The host names of the nodes that answered. */
  readonly nodes: readonly string[];
  /** Nodes whose record is missing or incomplete. */
  readonly missing: readonly { readonly node: string; readonly reason: string }[];
}
