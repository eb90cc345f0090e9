/** Tells systemd that the daemon answers requests (sd_notify(3)). Node has no datagram sockets of the unix domain. */
import { execFile } from 'node:child_process';
import { errorText, type Logger } from '../base/index.ts';

/**
 * Takes the socket out of the environment. Otherwise containerd would report itself as the service, and its end as the
 * service's end, and runc would wait for a report of each container.
 * @returns a function that reports the daemon as ready.
 */
export function systemdNotifier(logger: Logger): () => void {
  const { NOTIFY_SOCKET: socket } = process.env;
  delete process.env.NOTIFY_SOCKET;
  return () => {
    if (socket === undefined) return;
    const options = { timeout: 10_000, env: { ...process.env, NOTIFY_SOCKET: socket } };
    execFile('systemd-notify', ['--ready', `--pid=${process.pid}`], options, (error) => {
      if (error) logger.error({ error: errorText(error) }, 'cannot tell systemd that the daemon is ready');
    });
  };
}
