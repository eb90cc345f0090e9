import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';

test('the children of a dockerd are no further dockerds, even if they end during the search', () => {
  // Subshells keep their parent's command line. A namespace of its own hides the machine's daemons.
  const script = `import { spawn } from 'node:child_process';
    import { once } from 'node:events';
    import { findDaemon } from '${import.meta.resolve('./daemon.ts')}';
    const forks = 'echo; while kill -0 $PPID; do (read -t 0.002 line); done';
    const daemon = spawn('bash', ['-c', forks], { argv0: 'dockerd' });
    await once(daemon.stdout, 'data');
    const found = new Set(Array.from({ length: 200 }, () => findDaemon('dockerd') === daemon.pid));
    daemon.kill('SIGKILL');
    console.log([...found].join());`;
  const node = [process.execPath, '--conditions=source', '--input-type=module', '-e', script];
  assert.equal(execFileSync('unshare', ['--net', ...node], { encoding: 'utf8', timeout: 120_000 }), 'true\n');
});

test('a daemon that has no command line yet is starting, and one that has ended is not', () => {
  // The kernel shows none during exec. Here, a shell stretches that moment.
  const script = `import { Daemon } from '${import.meta.resolve('./daemon.ts')}';
    for (const command of ['sleep 0.3; exec -a dockerd sleep 20', 'exit 1']) {
      const launch = { by: 'command', words: ['/bin/bash', '-c', command], environment: process.env };
      const daemon = new Daemon('dockerd', { ...launch, directory: '/', log: '/dev/null' }, async () => {
        if (!daemon.isRunning) throw new Error('no answer');
      });
      console.log(await daemon.start().then(() => 'answers', ({ message }) => message));
      await daemon.stop('SIGTERM');
    }`;
  const node = [process.execPath, '--conditions=source', '--input-type=module', '-e', script];
  assert.equal(
    execFileSync('unshare', ['--net', ...node], { encoding: 'utf8', timeout: 120_000 }),
    'answers\ndockerd did not start. Its log: /dev/null\n',
  );
});
