/** Runs this host's dockerd for a moment, without its objects, and in namespaces of its own. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as z from 'zod';
import { SkeinError, waitUntil } from '../../base/index.ts';
import { Engine } from '../objects/engine.ts';
import { copyOfHostNetwork } from './network-copy.ts';

const startTimeoutMs = 60_000;

/** It must start a containerd of its own, and leave the system's alone. */
const script = '[ ! -d /run/containerd ] || mount -t tmpfs tmpfs /run/containerd; exec "$@"';

export interface TrialOptions {
  readonly program: string;
  readonly path: string;
  readonly runtimes: object;
  /** The host's links that will be gone when dockerd returns. */
  readonly leaving: readonly string[];
}

/** @throws SkeinError Unavailable if it does not start. */
export async function startTrialDockerd(options: TrialOptions): Promise<AsyncDisposable & { engine: Engine }> {
  await using parts = new AsyncDisposableStack();
  const { path: directory } = parts.use(mkdtempDisposableSync(join(tmpdir(), 'skein-trial-')));
  const network = parts.use(copyOfHostNetwork(options.leaving));
  const [socket, configFile] = [join(directory, 'socket'), join(directory, 'daemon.json')];
  const settings = {
    ...{ 'data-root': join(directory, 'data'), 'exec-root': join(directory, 'run'), pidfile: join(directory, 'pid') },
    ...{ hosts: [`unix://${socket}`], group: 'root', 'storage-driver': 'vfs', runtimes: options.runtimes },
    ...{ bridge: 'none', iptables: false, ip6tables: false },
  };
  writeFileSync(configFile, JSON.stringify(settings));
  // With its process namespace, everything ends that it has started, also if this command is killed.
  const words = [
    ...['--pdeathsig', 'KILL', 'nsenter', `--net=/proc/${process.pid}/fd/${network.fd}`],
    ...['unshare', '--pid', '--kill-child', '--mount-proc', 'sh', '-ec', script, 'sh'],
    ...[options.program, `--config-file=${configFile}`],
  ];
  // Without the system's bus, it cannot tell firewalld about its bridges.
  const env = { PATH: options.path, DBUS_SYSTEM_BUS_ADDRESS: `unix:path=${join(directory, 'no-bus')}` };
  const child = spawn('setpriv', words, { env, stdio: ['ignore', 'ignore', 'pipe'] });
  let log = '';
  child.stderr.on('data', (data: Buffer) => {
    log = (log + data).slice(-2000);
  });
  await once(child, 'spawn');
  const closed = once(child, 'close');
  parts.defer(async () => {
    child.kill('SIGKILL');
    await closed;
  });
  const engine = (): Engine => new Engine(socket, 'dockerd');
  const answers = (): Promise<boolean> =>
    engine()
      .get('/version', z.object({ Version: z.string() }), { signal: AbortSignal.timeout(startTimeoutMs) })
      .then(
        () => true,
        () => false,
      );
  if (
    !(await waitUntil(async () => child.exitCode !== null || (await answers()), startTimeoutMs)) ||
    child.exitCode !== null
  )
    throw new SkeinError('Unavailable', log.trim().split('\n').at(-1) || 'it does not answer');
  const running = parts.move();
  return { engine: engine(), [Symbol.asyncDispose]: () => running.disposeAsync() };
}
