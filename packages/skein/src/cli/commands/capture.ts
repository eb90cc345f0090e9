import { open } from 'node:fs/promises';
import { CommandError } from '../../base/command-error.ts';
import { demultiplex, writeTo } from '../../base/engine-client/demultiplex.ts';
import { errorText } from '../../base/errors.ts';
import { command } from '../command/command.ts';
import { openSession } from './service/session.ts';

export const capture = command(
  'capture [OPTIONS] SERVICE[.SLOT] [FILTER...]',
  "Capture the packets of a service's tasks on any node, as pcapng",
  `
  -c, --count uint            Stop after this many packets
  -s, --snapshot-length uint  Keep only this many bytes of each packet
  -w, --write string          Write to a file instead of STDOUT
  `,
  async ({ client, out, err, signal }, flags, [target = '', ...words]) => {
    const path = flags.text('write') === '-' ? '' : flags.text('write');
    if (path === '' && 'isTTY' in out && out.isTTY === true)
      throw new CommandError('a capture is not text: use -w FILE, or add "| tcpdump -nr -"');
    // As in tcpdump, 0 means no limit.
    const query = {
      filter: words.join(' '),
      count: flags.number('count') || undefined,
      snapshot: flags.number('snapshot-length') || undefined,
    };
    using opened = new DisposableStack();
    const socket = opened.adopt(await openSession(client, target, 'capture', query), (each) => void each.destroy());
    const cannotWrite = (cause: Error): never => {
      throw new CommandError(`cannot write ${path}: ${cause.message}`, 1, { cause });
    };
    // Only now, so that a wrong command leaves an earlier file alone. Packets may have passwords in them.
    await using file = path === '' ? undefined : await open(path, 'w', 0o600).catch(cannotWrite);
    // The daemon then sends the last packets, and the drops.
    const stop = (): void => void socket.write('\n');
    if (signal.aborted) stop();
    else signal.addEventListener('abort', stop);
    opened.defer(() => signal.removeEventListener('abort', stop));
    let isComplete = false;
    let reason = '';
    await demultiplex(socket, async (stream, piece) => {
      if (stream === 'stdout') return await (file ? file.writeFile(piece).catch(cannotWrite) : writeTo(out, piece));
      isComplete = piece.length === 0;
      await writeTo(err, piece.toString());
    }).catch((error: unknown) => {
      if (error instanceof CommandError) throw error;
      reason = `: ${errorText(error)}`;
    });
    if (!isComplete) throw new CommandError(`the capture is incomplete: lost the connection to the daemon${reason}`);
  },
);
