/** The messages between the daemon and the name server. Both are always of the same build. */
import type { NamedEndpoint } from '../names.ts';
import type { ServerPorts } from '../redirect.ts';
import type { QueryReport, Resolver } from '../types.ts';

export interface StartingEndpoint extends NamedEndpoint {
  readonly earlyNames: boolean;
  /** The virtual IP leads to the task already, and servers see its connections come from there. */
  readonly isAtVirtualIp?: boolean | undefined;
}

/** The answers depend on these facts. A later fact replaces the one with the same kind and ID. */
export type Fact =
  /** An endpoint that takes traffic. If its host is lost, its names are a last resort. */
  | { kind: 'ready'; id: string; networkId: string; record: NamedEndpoint; isLost: boolean }
  /** A service on one network, from the managers' list. */
  | { kind: 'listed'; id: string; networkId: string; record: NamedEndpoint; isLost: boolean }
  /** An endpoint of a task that is not healthy yet. */
  | { kind: 'starting'; id: string; networkId: string; record: StartingEndpoint }
  /** The container of such a task on this host. */
  | { kind: 'waiting'; id: string; serviceId: string }
  /** A container that was healthy, and whose last check has failed. */
  | { kind: 'failing'; id: string };

export const factKey = (kind: Fact['kind'], id: string): string => `${kind} ${id}`;

/** A `factKey`, and its new fact or none. */
export type Change = readonly [key: string, fact: Fact | undefined];

export interface NameServer {
  tell(change: Change): void;
  /** Resolves when the answers reflect all changes so far. */
  settled(): Promise<void>;
  /**
   * Answers a container's queries, or changes its settings.
   * @param wanted is used where it is free. Without it, a container keeps its ports.
   */
  serve(resolver: Resolver, wanted: ServerPorts | undefined): Promise<ServerPorts>;
  /** Closes a container's sockets, which keep its namespace alive. Also those that an earlier daemon has asked for. */
  close(containerId: string): Promise<void>;
  report(): Promise<QueryReport>;
  /** Calls `listener` when another process has taken over, which may lack containers. */
  onRestart?(listener: () => void): void;
}

export type Request =
  | { readonly type: 'serve'; readonly resolver: Resolver; readonly wanted: ServerPorts | undefined }
  | { readonly type: 'close'; readonly containerId: string }
  | { readonly type: 'report' }
  | { readonly type: 'ping' };

/** From the daemon. */
export type Order =
  /** With `isComplete`, all other facts are gone. */
  | { readonly changes: readonly Change[]; readonly isComplete: boolean }
  | { readonly number: number; readonly request: Request };

/** To the daemon. */
export interface Response {
  readonly number: number;
  readonly result?: ServerPorts | QueryReport | undefined;
  readonly error?: string;
}
