import type { Duplex } from 'node:stream';
import { CommandError } from '../../../base/command-error.ts';
import type { Query } from '../../../base/engine-api/client.ts';
import { EngineError } from '../../../base/engine-client/errors.ts';
import type { Client } from '../../client/client.ts';

/** @param target `SERVICE[.SLOT]`. @returns the connection of a forward or a capture, which the caller closes. */
export async function openSession(
  client: Client,
  target: string,
  kind: 'forward' | 'capture',
  query: Query,
): Promise<Duplex> {
  if (target === '' || target.startsWith('.'))
    throw new CommandError(`invalid service "${target}": use SERVICE[.SLOT]`);
  try {
    return (await client.hijack(`/skein/services/${encodeURIComponent(target)}/${kind}`, { query })).socket;
  } catch (cause) {
    if (!(cause instanceof EngineError && cause.message.includes('page not found'))) throw cause;
    throw new CommandError(`this daemon does not know "${kind}": it needs a newer Skein`, 1, { cause });
  }
}
