/**
 * skein: the entry point of the command line. It adds `daemon`, `lab` and `migrate` to Docker's commands from `cli/`, and loads
 * them only when they are called.
 */
import {
  daemonCommand,
  type ExtraCommand,
  type InterruptingSignal,
  Interruption,
  run,
  type Streams,
  standardOutput,
} from './cli/index.ts';

const interrupted = new AbortController();
let running = '';
const streams: Streams = {
  stdin: process.stdin,
  out: standardOutput(() => running),
  err: process.stderr,
  environment: process.env,
  signal: interrupted.signal,
  onCommand: (name) => {
    running = name;
  },
};

const daemon: ExtraCommand = daemonCommand(streams, {
  start: async (source) => (await import('./daemon/index.ts')).runDaemon(source),
  validate: async (source) => (await import('./daemon/index.ts')).checkConfiguration(source),
  remove: async (source) => (await import('./daemon/index.ts')).removeEverything(source),
  stop: async (source, say) => (await import('./daemon/index.ts')).stopContainers(source, say),
  convert: async (path) => (await import('./daemon/configuration/index.ts')).importDockerConfiguration(path),
  flags: async () => (await import('./daemon/configuration/index.ts')).daemonFlags(),
});

const lab: ExtraCommand = {
  name: 'lab',
  summary: 'Run a test cluster on this machine, with network namespaces as hosts',
  run: async (argv) => (await import('./cli/commands/lab.ts')).runLab(argv, streams, lab.summary),
};

const migrate: ExtraCommand = {
  name: 'migrate',
  summary: "Replace this host's dockerd with Skein, as the same node of the same swarm",
  run: async (argv) => (await import('./from-docker/index.ts')).runMigrate(argv, streams, migrate.summary),
};

/** Stops the waiting. The next signal ends the process. */
const interrupt = (signal: InterruptingSignal): void => {
  process.off('SIGINT', interrupt).off('SIGTERM', interrupt);
  interrupted.abort(new Interruption(signal));
};

async function main(): Promise<void> {
  const [word = '', ...rest] = process.argv.slice(2);
  // Only the daemon and its keeper run these, so they have no help.
  if (word === 'keeper' && rest.length >= 2) await (await import('./daemon/keeper/run.ts')).runKeeper(rest);
  if (word === 'keeper-gossip' && rest.length >= 3)
    await (await import('./daemon/keeper/gossip.ts')).runKeeperGossip(rest);
  if (word === 'keeper-watch' && rest.length >= 3)
    await (await import('./daemon/keeper/watch.ts')).runKeeperWatch(rest);
  if (word === 'keeper-fence' && rest.length >= 1) await (await import('./daemon/fence/run.ts')).runFence(rest);
  if (word === 'keeper-rebind' && rest.length >= 4) (await import('./daemon/keeper/rebind.ts')).rebind(rest);
  // Only `skein migrate` runs this one.
  if (word === 'migrate-stand-in') await (await import('./from-docker/heartbeats.ts')).runHeartbeats();
  // The daemon and the lab handle their signals themselves.
  if (!['daemon', 'lab'].includes(word)) process.on('SIGINT', interrupt).on('SIGTERM', interrupt);
  process.exitCode = await run(process.argv.slice(2), streams, [daemon, lab, migrate]);
}

/** The built entry point waits for this. The client's bundle is CommonJS, which cannot wait at its top level. */
export const finished = main();
