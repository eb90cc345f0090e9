import { once } from 'node:events';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { CommandError } from '../../../base/command-error.ts';
import { errorText, hasCode } from '../../../base/errors.ts';
import { command } from '../../command/command.ts';
import { openSession } from '../service/session.ts';

/** `service forward`. It runs until Ctrl-C, and fails if it loses the daemon. */
export const forward = command(
  'forward SERVICE[.SLOT] [LOCAL_PORT:]PORT',
  "Forward a TCP port on this machine's loopback to a service",
  '',
  async ({ client, out, err, signal, environment }, _flags, [target = '', ports = '']) => {
    const { local, remote } = parsePorts(ports);
    // The other commands of `service` start faster without these.
    const [{ loopback, SshForward }, { ForwardSession }] = await Promise.all([
      import('./ssh-forward.ts'),
      import('./session.ts'),
    ]);
    using opened = new DisposableStack();
    const session = opened.use(new ForwardSession(await openSession(client, target, 'forward', { port: remote }), err));
    const listen = async (port: number): Promise<Server> => {
      const server = createServer({ allowHalfOpen: true, noDelay: true }, (connection) => session.carry(connection));
      opened.defer(() => server.close());
      await once(server.listen(port, loopback), 'listening').catch((cause: unknown) => {
        const reason = hasCode(cause, 'EADDRINUSE') ? 'another program uses it' : errorText(cause);
        const remedy = `choose another local port, or 0 for a free one, as in 0:${remote}`;
        throw new CommandError(`cannot listen on ${loopback}:${port}: ${reason}: ${remedy}`, 1, { cause });
      });
      return server.on('error', (error) => err.write(`Connection failed: ${error.message}\n`));
    };
    const server = await listen(local);
    const { port } = server.address() as AddressInfo;
    const ends = [session.ended];
    if (client.host.kind === 'ssh') {
      server.close();
      try {
        ends.push(opened.use(await SshForward.start(client.host, environment, port, session, signal)).ended);
      } catch (error) {
        if (signal.aborted) return;
        err.write(`Using the API's connection, which is slower, because ssh cannot forward: ${errorText(error)}\n`);
        await listen(port);
      }
    }
    if (signal.aborted) return;
    out.write(`Forwarding ${loopback}:${port} to port ${remote} of ${target}. Press Ctrl-C to stop.\n`);
    const reason = await Promise.race([...ends, once(signal, 'abort')]);
    if (!signal.aborted) throw new CommandError(`lost the connection to ${client.host.text}: ${reason}`);
  },
  { arity: { min: 2, max: 2 } },
);

function parsePorts(text: string): { local: number; remote: number } {
  const [, local, remote] = /^(?:(\d{1,5}):)?(\d{1,5})$/.exec(text) ?? [];
  const ports = { local: Number(local ?? remote), remote: Number(remote) };
  if (ports.local <= 65_535 && ports.remote >= 1 && ports.remote <= 65_535) return ports;
  throw new CommandError(`invalid port "${text}": use PORT or LOCAL_PORT:PORT, with TCP ports from 1 to 65535`);
}
