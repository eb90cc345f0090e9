/**
 * A load client. Run as `node load.ts <url> <seconds> [requests per second] [timeout in seconds]`.
 *
 * It starts a request at each tick, whether or not earlier ones were answered (open loop), each on its own
 * connection. It ends after all requests, or on SIGTERM. On a busy machine, missed ticks are sent later and not all
 * at once: that would overflow the listen queue of a small server (busybox httpd's has nine entries), and the kernel
 * would drop connections.
 *
 * Prints `sendingNotice` on standard error when it begins. Before that, SIGTERM may kill it without a report. At the
 * end, it prints one JSON object, a LoadReport.
 */
import { get } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';

/** Results of a load run. */
export interface LoadReport {
  readonly sent: number;
  /** Number of answers by body (trimmed). */
  readonly answers: Readonly<Record<string, number>>;
  /** Number of failed requests by error, or by HTTP status from 400. */
  readonly failures: Readonly<Record<string, number>>;
  /** Time of the slowest answer. */
  readonly slowestMs: number;
}

export const sendingNotice = 'sending requests';
export const defaultTimeoutSeconds = 10;

function request(url: string, timeoutMs: number): Promise<string> {
  return new Promise((resolve, reject) => {
    const sent = get(url, { agent: false, timeout: timeoutMs }, (response) => {
      let body = '';
      response.setEncoding('utf8').on('data', (text: string) => {
        body += text;
      });
      response.on('error', reject).on('end', () => {
        const { statusCode = 0 } = response;
        if (statusCode < 400) resolve(body.trim());
        else reject(new Error(`status ${statusCode}`));
      });
    });
    sent.on('timeout', () => sent.destroy(new Error('time-out')));
    sent.on('error', reject);
  });
}

/** Yields `total` times, `interval` ms apart. Ticks that a stall has missed come later, at the same pace. */
export async function* ticks(
  total: number,
  interval: number,
  clock = { now: () => performance.now(), sleep: (ms: number): Promise<void> => sleep(ms) },
): AsyncGenerator<void> {
  for (let done = 0, due = clock.now(); done < total; done++) {
    await clock.sleep(Math.max(0, due - clock.now()));
    yield;
    const now = clock.now();
    due = (now > due + interval ? now : due) + interval;
  }
}

async function run(url: string, seconds: number, perSecond: number, timeoutMs: number): Promise<LoadReport> {
  const answers: Record<string, number> = {};
  const failures: Record<string, number> = {};
  const count = (counts: Record<string, number>, key: string): void => {
    counts[key] = (counts[key] ?? 0) + 1;
  };
  let slowestMs = 0;
  const pending: Promise<void>[] = [];
  const one = async (): Promise<void> => {
    const start = performance.now();
    try {
      count(answers, await request(url, timeoutMs));
    } catch (error) {
      count(
        failures,
        error instanceof Error ? ((error as NodeJS.ErrnoException).code ?? error.message) : String(error),
      );
    }
    slowestMs = Math.max(slowestMs, Math.round(performance.now() - start));
  };
  const ending = new AbortController();
  process.once('SIGTERM', () => ending.abort());
  for await (const _ of ticks(Math.round(seconds * perSecond), 1000 / perSecond)) {
    pending.push(one());
    if (pending.length === 1) console.error(sendingNotice);
    if (ending.signal.aborted) break;
  }
  await Promise.all(pending);
  return { sent: pending.length, answers, failures, slowestMs };
}

const [url, seconds = '1', perSecond = '100', timeout = defaultTimeoutSeconds] = process.argv.slice(2);
if (import.meta.main && url !== undefined)
  console.log(JSON.stringify(await run(url, Number(seconds), Number(perSecond), 1000 * Number(timeout))));
