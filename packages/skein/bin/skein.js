#!/usr/bin/env node
/**
 * The command that npm installs. With Node 26, the client runs in this process on any system, without a shell.
 * Debian 12's Node 18 has to understand this file.
 */
const isTooOld = Number.parseInt(process.versions.node, 10) < 26;
const words = process.argv.slice(2);

/** Leaves the command to `skein` beside this file, which finds the package's own Node, and has the daemon's flags for it. */
async function handOver() {
  const { fileURLToPath } = await import('node:url');
  const script = fileURLToPath(new URL('skein', import.meta.url));
  process.execve?.(script, [script, ...words], process.env);
  // Before Node 22.15, this process has to stay.
  const { spawn } = await import('node:child_process');
  const { isatty } = await import('node:tty');
  const child = spawn(script, words, { stdio: 'inherit' });
  // A terminal sends Ctrl-C to both processes, and a second one would cut the command short.
  const isOnTerminal = [0, 1, 2].some((descriptor) => isatty(descriptor));
  process.on('SIGINT', () => isOnTerminal || child.kill('SIGINT'));
  for (const signal of ['SIGTERM', 'SIGHUP']) process.on(signal, () => child.kill(signal));
  child.on('exit', (status, signal) => {
    process.exitCode = status ?? 1;
    if (signal) process.removeAllListeners(signal).kill(process.pid, signal);
  });
}

if (process.platform === 'linux' && (isTooOld || words.some((word) => /^(daemon|lab|migrate)$/.test(word)))) {
  await handOver();
} else if (isTooOld) {
  console.error(`skein: needs Node 26 or newer, found ${process.versions.node}: install a newer Node`);
  process.exitCode = 1;
} else {
  await import('../dist/main.js');
}
