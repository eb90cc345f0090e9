/** Names the client of a request, for the timeline. */
import type { IncomingHttpHeaders } from 'node:http';
import type { Socket } from 'node:net';
import { unescape as decode } from 'node:querystring';
import { userOf } from '../base/host/socket-user.ts';
import type { Client } from './answer.ts';
import { whoHeader } from './leader.ts';

export const forwardedName = (headers: IncomingHttpHeaders): string => decode(String(headers[whoHeader] ?? 'unknown'));

/** @returns the name of the grant, or the user of a Unix socket, which ssh also uses, or else the way to the daemon. */
export function nameOf({ role, via }: Client, socket: Socket, hostname: string): string {
  return role ? `grant ${role.Name}` : `${userOf(socket) ?? via} on ${hostname}`;
}
