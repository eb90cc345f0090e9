/** nginx and wrk, both on the CPU of the traffic measurements, in the network namespaces that are measured. */
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { NetworkNamespace, writeSysctl } from '@skein/netlink';
import { eventually } from '../e2e/support/cluster.ts';
import { end, finished, type Started, spawnOwned, trafficCpu } from './probe.ts';
import { cpuSeconds, softirqThread } from './stage/processes.ts';

export const webPort = 80;
export const connections = 16;
/** The size of nginx's welcome page. */
const pageBytes = 615;

/** One process without a master, so that its CPU time is all that the server uses. The page comes from memory. */
const configuration = `daemon off; master_process off; pid nginx.pid; error_log stderr;
events { worker_connections 1024; }
http {
  access_log off; keepalive_requests 1000000000;
  ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path temp;`).join(' ')}
  server { listen ${webPort}; return 200 ${'x'.repeat(pageBytes)}; }
}
`;

/** Kept connections are measured once they are busy. The flow cache takes each only after its first requests. */
const warmUpMs = 150;

export interface Load {
  readonly count: number;
  readonly seconds: number;
  /** CPU time of wrk, nginx and the CPU's softirq thread. */
  readonly cpuSeconds: number;
}

export class Web implements AsyncDisposable {
  readonly #directory = mkdtempSync(join(tmpdir(), 'skein-bench-web-'));
  readonly #servers: Started[] = [];
  readonly #softirq = softirqThread(trafficCpu);

  /** Starts nginx in a namespace and waits until it listens. */
  async serve(namespace: string): Promise<Started> {
    const prefix = mkdtempSync(join(this.#directory, 'nginx-'));
    writeFileSync(join(prefix, 'nginx.conf'), configuration);
    const child = spawnIn(namespace, ['nginx', '-p', prefix, '-c', 'nginx.conf', '-e', 'stderr']);
    const server = { pid: child.pid ?? 0, stop: () => end(child) };
    this.#servers.push(server);
    // nginx writes the file after it has opened its ports.
    const listens = eventually('nginx listens', () => existsSync(join(prefix, 'nginx.pid')));
    await Promise.race([listens, finished(child, 'nginx', 0)]);
    return server;
  }

  /** Sends requests for a while. @throws Error if one fails, or if none is answered. */
  async load(from: string, url: string, server: Started, seconds: number, keepAlive: boolean): Promise<Load> {
    // wrk only takes whole seconds. After its first line, SIGINT makes it stop and report.
    const child = spawnIn(from, [
      ...['stdbuf', '-oL', 'wrk', '-t1', `-c${connections}`, `-d${Math.ceil(seconds) + 2}`],
      ...(keepAlive ? [] : ['-H', 'Connection: close']),
      url,
    ]);
    const measure = async (): Promise<Load> => {
      await once(child.stdout, 'data');
      if (keepAlive) await sleep(warmUpMs);
      const before = this.#totals(child.pid ?? 0, server);
      await sleep(seconds * 1000);
      const after = this.#totals(child.pid ?? 0, server);
      child.kill('SIGINT');
      const change = (key: keyof Load): number => after[key] - before[key];
      return { count: change('count'), seconds: change('seconds'), cpuSeconds: change('cpuSeconds') };
    };
    const [load, report] = await Promise.all([measure(), finished(child, `wrk ${url}`)]);
    if (/Socket errors|Non-2xx| 0 requests in/.test(report) || load.count === 0)
      throw new Error(`requests to ${url} failed: ${report}`);
    return load;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const server of this.#servers) await server.stop();
    rmSync(this.#directory, { recursive: true, force: true });
  }

  /** wrk reports only on its whole run. But it sends each request with one `write`, and the kernel counts those. */
  #totals(wrk: number, server: Started): Load {
    const writes = /^syscw: (\d+)$/m.exec(readFileSync(`/proc/${wrk}/io`, 'utf8'))?.[1];
    return {
      count: Number(writes),
      seconds: performance.now() / 1000,
      cpuSeconds: [wrk, server.pid, ...this.#softirq].reduce((sum, pid) => sum + cpuSeconds(pid), 0),
    };
  }
}

function spawnIn(path: string, command: readonly string[]) {
  // The kernel's default may be bbr, whose timers would hide the cost of the path. Every namespace may choose reno.
  using namespace = NetworkNamespace.open(path);
  writeSysctl(namespace, 'net.ipv4.tcp_congestion_control', 'reno');
  return spawnOwned(['nsenter', `--net=${path}`, 'taskset', '-c', String(trafficCpu), ...command]);
}
