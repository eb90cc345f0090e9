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
