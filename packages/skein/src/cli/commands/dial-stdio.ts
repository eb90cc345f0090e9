import { addAbortSignal } from 'node:stream';
import { copy } from '../../base/engine-client/demultiplex.ts';
import { command } from '../command/command.ts';

export const dialStdio = command(
  'dial-stdio',
  'Proxy the stdio stream to the daemon connection, for clients that come through ssh',
  '',
  async ({ client, stdin, out, signal }) => {
    const socket = addAbortSignal(signal, await client.dial());
    try {
      // The end of the input only closes one direction, since a process in a container may still answer.
      stdin.pipe(socket);
      await copy(socket, out);
    } catch (error) {
      throw error instanceof Error ? client.explain(error) : error;
    } finally {
      socket.destroy();
      stdin.destroy();
    }
  },
);
