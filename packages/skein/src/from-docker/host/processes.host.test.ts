import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';
import { findProcesses } from './processes.ts';

test("a daemon is found while its main thread is in another network namespace, but another host's is not", async (t) => {
  const mark = `daemon-of-${process.pid}`;
  const other = spawn('unshare', ['--net', 'sh', '-c', 'echo; read line', mark]);
  t.after(() => other.kill('SIGKILL'));
  await once(other.stdout, 'data', { signal: AbortSignal.timeout(60_000) });
  const script = `import { writeSync } from 'node:fs';
    import { NetworkNamespace } from '${import.meta.resolve('@skein/netlink')}';
    NetworkNamespace.open('/proc/${other.pid}/ns/net').run(() => {
      writeSync(1, 'inside');
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 60_000);
    });`;
  const daemon = spawn(process.execPath, ['--conditions=source', '--input-type=module', '-e', script, mark]);
  t.after(() => daemon.kill('SIGKILL'));
  await once(daemon.stdout, 'data', { signal: AbortSignal.timeout(60_000) });
  assert.deepEqual(
    findProcesses((words) => words.includes(mark)),
    [daemon.pid],
  );
});
