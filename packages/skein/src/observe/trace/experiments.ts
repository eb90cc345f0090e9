/** Runs the doctor's experiments on the host of a client whose connections fail. Each is a trace to the address that it uses. */
import * as z from 'zod';
import { errorText, SkeinError } from '../../base/index.ts';
import type { ContainerReport } from '../../net/sandbox/index.ts';
import type { JsonValue } from '../../swarm/rpc/types.ts';
import type { Ends, Experiment } from '../model/connection-facts.ts';
import { experimentsPerHost, experimentsQuestion } from '../model/connection-facts.ts';
import type { TraceRequest } from '../model/trace.ts';
import type { TracedHost } from './host.ts';
import { lookUp } from './lookup.ts';
import { traceAddress } from './outside/index.ts';
import { parseRequest } from './questions.ts';
import { traceFrom } from './run.ts';

const orderShape = z.object({
  name: z.string(),
  service: z.string(),
  address: z.string(),
  port: z.int(),
  formerName: z.string().max(253).optional(),
});
const requestShape = z.object({ orders: z.array(orderShape).max(experimentsPerHost), ageMs: z.number() });
type Order = z.infer<typeof orderShape>;

const timeoutMs = 8_000;
const keptMs = 120_000;

export class Experimenter {
  readonly #host: TracedHost;
  /** Several managers ask, and again and again. BOUNDED by `keptMs` and `experimentsPerHost`. */
  readonly #results = new Map<string, { readonly begun: number; readonly result: Promise<Experiment[]> }>();

  constructor(host: TracedHost) {
    this.#host = host;
    host.queries.answer(experimentsQuestion, async (request, { manager }) => {
      if (!manager) throw new SkeinError('PermissionDenied', 'only managers start experiments on other nodes');
      return (await this.run(request)) as JsonValue;
    });
  }

  async run(request: unknown): Promise<Experiment[]> {
    const { orders, ageMs } = parseRequest(requestShape, request);
    const now = performance.now();
    for (const [key, { begun }] of this.#results) if (now - begun > keptMs) this.#results.delete(key);
    const results = orders.map((order) => {
      const key = JSON.stringify(order);
      const earlier = this.#results.get(key);
      if (earlier !== undefined && now - earlier.begun < ageMs) return earlier.result;
      const result = this.#experiment(order);
      this.#results.set(key, { begun: now, result });
      return result;
    });
    return (await Promise.all(results)).flat();
  }

  /** Never rejects. @returns nothing unless the container itself has tried that address and port in vain. */
  async #experiment({ formerName, ...ends }: Order): Promise<Experiment[]> {
    const signal = AbortSignal.timeout(timeoutMs);
    try {
      const container = this.#host.containers().find(({ name }) => name === ends.name);
      const isUsed = ({ address, port }: Ends): boolean => address === ends.address && port === ends.port;
      if (container === undefined || !this.#troubleOf(container.containerId).some(isUsed)) return [];
      const [traced, answer] = await Promise.all([
        this.#trace(container, ends, signal),
        formerName === undefined ? undefined : lookUp(container.networkNamespace, formerName, 'ipv4', signal),
      ]);
      const lookup = formerName !== undefined &&
        answer && { lookup: { name: formerName, addresses: answer.addresses } };
      return [{ ...ends, ...traced, ...lookup }];
    } catch (error) {
      return [{ ...ends, problem: 'unknown', cause: { hops: [], tested: [`the trace failed: ${errorText(error)}`] } }];
    }
  }

  #troubleOf(containerId: string): Ends[] {
    const { failedConnections, stalledConnections } = this.#host;
    return [...(failedConnections?.(containerId) ?? []), ...(stalledConnections?.(containerId) ?? [])];
  }

  async #trace(
    report: ContainerReport,
    { address, port }: Ends,
    signal: AbortSignal,
  ): Promise<Omit<Experiment, keyof Ends>> {
    const family = address.includes(':') ? 'ipv6' : 'ipv4';
    const request: TraceRequest = { source: report.name, target: address, port, protocol: 'tcp', family, hops: false };
    const container = this.#host.overlay.containers().find(({ containerId }) => containerId === report.containerId);
    const { tasks, cause } =
      container === undefined
        ? { tasks: [await traceAddress(this.#host, report, address, request)], cause: undefined }
        : await traceFrom(this.#host, { container, request, known: undefined, names: [] }, signal);
    const failed = tasks.find(({ state }) => state === 'failed');
    return {
      answersFullSize: tasks[0]?.answersFullSize,
      problem: failed?.problem ?? (cause ? 'no reply' : ''),
      cause: cause ?? failed?.cause,
      isOutside: failed?.path === 'outside',
    };
  }
}
