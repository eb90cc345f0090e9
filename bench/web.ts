/** nginx and wrk, both on the CPU of the traffic measurements, in the network namespaces that are measured. */
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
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

/** Prints wrk's result as JSON. Its hooks run before and after the load, and do not slow down the requests. */
const script = `local before
function setup() before = os.clock() end
function done(summary)
  local e = summary.errors
  print(string.format('{"count":%d,"seconds":%f,"cpuSeconds":%f,"errors":%d}', summary.requests, summary.duration / 1e6,
    os.clock() - before, e.connect + e.read + e.write + e.status + e.timeout))
end
`;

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

  constructor() {
    writeFileSync(join(this.#directory, 'report.lua'), script);
  }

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
    const others = (): number => cpuSeconds(server.pid) + this.#softirq.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
    const before = others();
    const child = spawnIn(from, [
      ...['stdbuf', '-oL', 'wrk', '-t1', `-c${connections}`, `-d${Math.ceil(seconds) + 1}`],
      ...['-s', join(this.#directory, 'report.lua'), ...(keepAlive ? [] : ['-H', 'Connection: close']), url],
    ]);
    // wrk only takes whole seconds. After its first line, SIGINT makes it stop and report.
    child.stdout.once('data', () => setTimeout(() => child.kill('SIGINT'), seconds * 1000));
    const output = await finished(child, `wrk ${url}`);
    const report = JSON.parse(output.slice(output.lastIndexOf('{'))) as Load & { errors: number };
    if (report.errors > 0 || report.count === 0) throw new Error(`requests to ${url} failed: ${output}`);
    return { ...report, cpuSeconds: report.cpuSeconds + others() - before };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const server of this.#servers) await server.stop();
    rmSync(this.#directory, { recursive: true, force: true });
  }
}

function spawnIn(path: string, command: readonly string[]) {
  // The kernel's default may be bbr, whose timers would hide the cost of the path. Every namespace may choose reno.
  using namespace = NetworkNamespace.open(path);
  writeSysctl(namespace, 'net.ipv4.tcp_congestion_control', 'reno');
  return spawnOwned(['nsenter', `--net=${path}`, 'taskset', '-c', String(trafficCpu), ...command]);
}
