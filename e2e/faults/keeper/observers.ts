/** Observers in containers, for the time in which daemons come and go. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type Cluster, pingResult } from '../../support/cluster.ts';

/** Ends an observation. @throws AssertionError if something has failed since its start. */
type Verdict = () => Promise<void>;

/** Pings an address from the container with this process ID. */
export async function watchPing(cluster: Cluster, host: string, pid: string, address: string): Promise<Verdict> {
  const ping = await cluster.startPing(host, pid, address);
  return async () => {
    const { stdout } = await ping.stop('SIGINT');
    const { sent, lost } = pingResult(stdout);
    assert.ok(sent > 50, stdout.slice(-300));
    assert.equal(lost, 0, stdout.slice(-300));
  };
}

/** Looks up names in the container with this process ID. @param expected the number of addresses of each name. */
export function watchNames(
  cluster: Cluster,
  host: string,
  pid: string,
  expected: Readonly<Record<string, number>>,
): Verdict {
  const program = [process.execPath, join(import.meta.dirname, 'look-up.ts'), ...Object.keys(expected)];
  const lookups = cluster.start(host, ['nsenter', `--target=${pid}`, '--net', ...program]);
  return async () => {
    const { stdout, stderr } = await lookups.stop();
    const lines = stdout.trim().split('\n');
    assert.ok(lines.length > 20, `${host}: ${stdout}${stderr}`);
    const right = Object.entries(expected).map(([name, count]) => `${name} ${count} at `);
    assert.deepEqual(
      lines.filter((line) => !right.some((start) => line.startsWith(start))),
      [],
      host,
    );
  };
}
