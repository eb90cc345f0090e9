/** Short constructors for hops. */
import type { Possibility } from '../model/findings.ts';
import type { Drop, Hop } from '../model/trace.ts';

/** The hop at which a packet is lost, and the reason. */
export interface Finding {
  readonly hop: Hop;
  readonly because?: string | undefined;
  readonly possible?: readonly Possibility[] | undefined;
  readonly fix?: string | undefined;
  readonly waitsMs?: number | undefined;
}

export const ok = (node: string, place: string, text: string): Hop => ({ node, place, text, state: 'ok' });

export const here = (node: string, place: string, text: string, details?: readonly string[]): Hop => ({
  node,
  place,
  text,
  state: 'here',
  ...(details && { details }),
});

export const waitsForPort = 'waits for the port to open';

/** `27 s left` */
export const timeLeft = (milliseconds: number): string => `${Math.ceil(milliseconds / 1000)} s left`;

/** `NEIGH_FAILED` → `neigh failed`. */
export const nameOfDrop = ({ text }: Pick<Drop, 'text'>): string => text.toLowerCase().replaceAll('_', ' ');

/** @returns the command that replaces a task or restarts a container. */
export function restartCommand(name: string): string {
  const service = /^(.+)\.[^.]+$/.exec(name)?.[1];
  return service === undefined ? `docker restart ${name}` : `docker service update --force ${service}`;
}
