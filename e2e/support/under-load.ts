/** Sends steady requests (`load.ts`) from hosts of a lab while a test changes the cluster. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Cluster } from './cluster.ts';
import { defaultTimeoutSeconds, type LoadReport, sendingNotice } from './load.ts';
import { until } from './patience.ts';

const load = join(import.meta.dirname, 'load.ts');
/** Longer than any change takes. */
const loadSeconds = 600;

export interface LoadSource {
  readonly name: string;
  readonly host: string;
  readonly url: string;
  /** A command that enters a container's network. */
  readonly enter?: readonly string[];
  /** For each request. */
  readonly timeoutSeconds?: number;
}

export interface NamedReport {
  readonly name: string;
  readonly report: LoadReport;
}

/** Each source sends requests from a little before `change` until a little after it. */
export async function underLoad(
  cluster: Cluster,
  sources: readonly LoadSource[],
  requestsPerSecond: number,
  change: () => Promise<unknown>,
): Promise<NamedReport[]> {
  const loads = sources.map(({ name, host, url, enter = [], timeoutSeconds = defaultTimeoutSeconds }) => {
    const numbers = [loadSeconds, requestsPerSecond, timeoutSeconds].map(String);
    const words = [...enter, process.execPath, load, url, ...numbers];
    return { name, running: cluster.start(host, words) };
  });
  try {
    // On a busy machine, a client needs seconds to start.
    for (const { name, running } of loads)
      await until(
        () => `${name} sends requests (${running.stderrSoFar()})`,
        () => running.stderrSoFar().includes(sendingNotice),
      );
    await sleep(1000);
    await change();
    await sleep(1000);
  } finally {
    await Promise.all(loads.map(({ running }) => running.stop()));
  }
  const reports: NamedReport[] = [];
  for (const { name, running } of loads) {
    const { stdout, stderr } = await running.finished;
    assert.ok(stdout.startsWith('{'), `${name} has ended without a report: ${stderr}`);
    reports.push({ name, report: JSON.parse(stdout) as LoadReport });
  }
  return reports;
}

export const failed = ({ failures }: LoadReport): number =>
  Object.values(failures).reduce((sum, count) => sum + count, 0);

export const answered = (reports: readonly NamedReport[]): number =>
  reports.reduce((sum, { report }) => sum + report.sent - failed(report), 0);

export function summary(reports: readonly NamedReport[]): string {
  const one = ({ name, report }: NamedReport): string =>
    `${name}: ${failed(report)} of ${report.sent} failed, slowest ${report.slowestMs} ms`;
  return reports.map(one).join('; ');
}

export function assertNoFailure(reports: readonly NamedReport[]): void {
  for (const { name, report } of reports) {
    assert.ok(report.sent > 0, `${name} has sent nothing`);
    assert.deepEqual(report.failures, {}, `${name}: ${JSON.stringify(report)}`);
  }
}
