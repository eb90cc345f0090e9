#!/usr/bin/env node
/** The command that npm installs. The client runs in this process on any system, without a shell. */
const words = process.argv.slice(2);

if (Number.parseInt(process.versions.node, 10) < 26) {
  console.error(`skein: needs Node 26 or newer, found ${process.versions.node}: install a newer Node`);
  process.exitCode = 1;
} else if (process.platform === 'linux' && words.some((word) => /^(daemon|lab|migrate)$/.test(word))) {
  // It has the daemon's flags for Node.
  const script = `${import.meta.dirname}/skein`;
  process.execve(script, [script, ...words], process.env);
} else {
  await import('../dist/main.js');
}
