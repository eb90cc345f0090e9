/** Finds the node that has the source of a trace, and lets it run the trace. */
import { isIP } from 'node:net';
import { normalizeAddress } from '@skein/netlink';
import { errorText, invalid, SkeinError } from '../../base/index.ts';
import { similarNames } from '../../base/text/similar-names.ts';
import type { OverlayContainer } from '../../net/overlay/types.ts';
import type { ContainerReport } from '../../net/sandbox/index.ts';
import type { Caller, JsonValue } from '../../swarm/rpc/types.ts';
import type { KnownName, TracedTask, TraceReport, TraceRequest } from '../model/trace.ts';
import type { Catalog, KnownTask } from './catalog.ts';
import { shortName } from './directory.ts';
import type { TracedHost, TracedNode } from './host.ts';
import { publicationOf, requirePublic, traceEntrance } from './mesh.ts';
import { observeFor } from './observe.ts';
import {
  entranceQuestion,
  entranceShape,
  parseRequest,
  replyQuestion,
  replyShape,
  requestShape,
  traceQuestion,
  watchQuestion,
  watchShape,
} from './questions.ts';
import { askReplies, repliesOn, tracedReply, withRealClients } from './replies.ts';
import { traceFrom } from './run.ts';
import { traceStandalone } from './standalone.ts';

/** The sandbox of the routing mesh's entrance is not a container. */
const entrance = 'ingress-sbox';
/** A source that stands for clients of the routing mesh. */
const outside = 'outside';
const shortIdLength = 12;
/** Published ports that are followed if they fail on several nodes. */
const maximumDiagnoses = 2;
/** Each takes a few sockets and a program in the kernel, for at most two seconds. */
const maximumWatches = 32;

/** The manager's request to the node that runs the trace. */
type Hints = { readonly known?: KnownName | undefined; readonly names: readonly string[] };

export class Tracer {
  readonly #host: TracedHost;
  /** Undefined on workers. */
  readonly #catalog: () => Catalog | undefined;
  /** Watches for other nodes that run now. BOUNDED by `maximumWatches`. */
  #watches = 0;

  constructor(host: TracedHost, catalog: () => Catalog | undefined) {
    this.#host = host;
    this.#catalog = catalog;
    host.queries.answer(watchQuestion, (request, caller, signal) => this.#watch(request, caller, signal));
    host.queries.answer(entranceQuestion, (request, caller, signal) => this.#traceEntrance(request, caller, signal));
    host.queries.answer(replyQuestion, (request, caller) => this.#replies(request, caller));
    host.queries.answer(traceQuestion, (request, caller, signal) => this.#traceFor(request, caller, signal));
  }

  /**
   * Traces from a task, service or container anywhere in the cluster.
   * @throws SkeinError InvalidArgument; NotFound with similar names for an unknown source.
   */
  async trace(given: unknown, signal: AbortSignal): Promise<TraceReport> {
    const request = parseRequest(requestShape, given);
    if (request.source === outside) return this.#traceOutside(request, signal);
    if (isIP(request.source) !== 0 && request.target === '') return this.#traceClient(request, signal);
    const catalog = this.#catalog();
    const known = catalog?.find(request.target.replace(/^tasks\./, ''));
    const names = similarNames(request.target, catalog?.names ?? []);
    const container = this.#findSource(request.source);
    if (container !== undefined) return traceFrom(this.#host, { container, request, known, names }, signal);
    const task = catalog?.tasks.find((each) => isNamed(each, request.source));
    const standalone = this.#findOther(request.source);
    if (standalone !== undefined) return traceStandalone(this.#host, standalone, request, signal);
    if (task === undefined) throw this.#unknownSource(request.source, catalog);
    const hints: Hints = { known, names };
    const answer = await this.#host.queries.ask(task.nodeId, traceQuestion, { request, hints } as JsonValue, signal);
    return answer as unknown as TraceReport;
  }

  /** Each node's published port is probed by another node. */
  async #traceOutside(request: TraceRequest, signal: AbortSignal): Promise<TraceReport> {
    const { port, protocol } = request;
    if (port === 0 || protocol !== 'tcp' || request.target !== '')
      throw invalid('give a published TCP port: skein trace outside :8080');
    requirePublic(this.#host, port);
    const begin = performance.now();
    const nodes = this.#host.nodes();
    const enter = async (node: TracedNode): Promise<TracedTask> => {
      const [probed, replies] = await Promise.all([
        this.#enter(node, port, false, signal),
        askReplies(this.#host, node, { port }, signal),
      ]);
      return withRealClients(probed, node, replies);
    };
    const tasks = await Promise.all(nodes.map(enter));
    // The others usually fail for the same reason.
    const failing = tasks
      .flatMap(({ state, cause }, place) => (state === 'ok' || cause ? [] : [place]))
      .slice(0, maximumDiagnoses);
    await Promise.all(
      failing.map(async (place) => {
        const node = nodes[place];
        if (node !== undefined) tasks[place] = await this.#enter(node, port, true, signal);
      }),
    );
    const count = publicationOf(this.#host, port).tasks.length;
    return {
      version: 1,
      source: { name: outside, node: '' },
      target: '',
      port,
      protocol,
      resolution: `Port ${port} of each node leads to ${count} ${count === 1 ? 'task' : 'tasks'} through the routing mesh.`,
      tasks,
      state: tasks.every(({ state }) => state === 'ok') ? 'ok' : 'failed',
      milliseconds: Math.round(performance.now() - begin),
    };
  }

  /** Each node asks its kernel for the way of a reply to this client. No packet is sent. */
  async #traceClient({ source, port, protocol }: TraceRequest, signal: AbortSignal): Promise<TraceReport> {
    if (port === 0 || protocol !== 'tcp' || source.includes('%'))
      throw invalid("give a client's address without a zone, and a published TCP port: skein trace 192.0.2.7 :8080");
    const [begin, client] = [performance.now(), normalizeAddress(source)];
    const follow = async (node: TracedNode) =>
      tracedReply(node, port, await askReplies(this.#host, node, { port, client }, signal)) ?? [];
    const tasks = (await Promise.all(this.#host.nodes().map(follow))).flat();
    if (tasks.every(({ cause }) => cause === undefined)) {
      const unasked = tasks.map(({ problem }) => `; ${problem}`).join('');
      throw new SkeinError(
        'NotFound',
        `no node publishes TCP port ${port} for ${client}: see "docker service ls"${unasked}`,
      );
    }
    return {
      version: 1,
      source: { name: outside, node: '', address: client },
      target: '',
      port,
      protocol,
      resolution: `The routes of replies from port ${port} to ${client}. No packet was sent.`,
      tasks,
      state: tasks.every(({ state }) => state === 'ok') ? 'ok' : 'failed',
      milliseconds: Math.round(performance.now() - begin),
    };
  }

  async #replies(given: JsonValue, { manager }: Caller): Promise<JsonValue> {
    if (!manager) throw new SkeinError('PermissionDenied', 'only managers ask other nodes about their clients');
    return (await repliesOn(this.#host, parseRequest(replyShape, given))) as JsonValue;
  }

  /** Connects to a node's published port. For this node, another one plays the client. */
  async #enter(node: TracedNode, port: number, explains: boolean, signal: AbortSignal): Promise<TracedTask> {
    const isManager = this.#catalog() !== undefined;
    const helper = this.#host.nodes().find(({ isThis, nodeId }) => !isThis && nodeId !== undefined);
    if (!node.isThis || helper?.nodeId === undefined || !isManager)
      return traceEntrance(this.#host, { node, port, explains }, signal);
    const { nodeId, hostname, address } = node;
    const question = { node: { nodeId, hostname, address }, port, explains };
    try {
      return (await this.#host.queries.ask(helper.nodeId, entranceQuestion, question, signal)) as unknown as TracedTask;
    } catch (error) {
      signal.throwIfAborted();
      this.#host.logger.debug({ error: errorText(error) }, 'this node traces its own published port');
      return traceEntrance(this.#host, { node, port, explains }, signal);
    }
  }

  async #traceEntrance(given: JsonValue, { manager }: Caller, signal: AbortSignal): Promise<JsonValue> {
    if (!manager) throw new SkeinError('PermissionDenied', 'only managers start traces on other nodes');
    const { node, port, explains } = parseRequest(entranceShape, given);
    const entrance = { ...node, nodeId: node.nodeId, isThis: false };
    return traceEntrance(this.#host, { node: entrance, port, explains }, signal);
  }

  #findSource(source: string): OverlayContainer | undefined {
    const containers = this.#host.overlay.containers().filter(({ containerId }) => containerId !== entrance);
    const isMeant = ({ containerId, containerName }: OverlayContainer): boolean =>
      containerName === source ||
      shortName(containerName) === source ||
      (source.length >= shortIdLength && containerId.startsWith(source));
    return containers.find(isMeant) ?? containers.find(({ containerName }) => serviceOf(containerName) === source);
  }

  /** For a source that is on no overlay network. */
  #findOther(source: string): ContainerReport | undefined {
    return this.#host.containers().find(({ name, service }) => [name, shortName(name), service?.name].includes(source));
  }

  #unknownSource(source: string, catalog: Catalog | undefined): SkeinError {
    const own = this.#host.overlay.containers().filter(({ containerId }) => containerId !== entrance);
    const candidates = [...own.map(({ containerName }) => shortName(containerName)), ...(catalog?.names ?? [])];
    const similar = similarNames(source, candidates);
    const hint = similar.length > 0 ? `. Similar names: ${similar.join(', ')}` : '';
    const where = catalog === undefined ? ` on ${this.#host.hostname}; a manager also finds tasks of other nodes` : '';
    return new SkeinError(
      'NotFound',
      `no running task, service or container "${source}" with a network of its own${where}${hint}`,
    );
  }

  async #traceFor(question: JsonValue, { manager }: Caller, signal: AbortSignal): Promise<JsonValue> {
    if (!manager) throw new SkeinError('PermissionDenied', 'only managers start traces on other nodes');
    const { request: given, hints } = question as unknown as { request: unknown; hints: Hints };
    const request: TraceRequest = parseRequest(requestShape, given);
    const container = this.#findSource(request.source);
    const other = container === undefined ? this.#findOther(request.source) : undefined;
    if (other !== undefined) return traceStandalone(this.#host, other, request, signal);
    if (container === undefined) throw this.#unknownSource(request.source, undefined);
    const { known, names } = hints;
    return traceFrom(this.#host, { container, request, known, names }, signal);
  }

  async #watch(given: JsonValue, { mayAskAbout }: Caller, signal: AbortSignal): Promise<JsonValue> {
    const request = parseRequest(watchShape, given);
    if (!mayAskAbout(request.networkId)) throw new SkeinError('PermissionDenied', 'this node is not on the network');
    if (this.#watches >= maximumWatches)
      throw new SkeinError('ResourceExhausted', `${this.#host.hostname} is busy with other traces: try again`);
    this.#watches += 1;
    try {
      return await observeFor(this.#host, request, signal);
    } finally {
      this.#watches -= 1;
    }
  }
}

const serviceOf = (containerName: string): string => shortName(containerName).replace(/\.[^.]+$/, '');

const isNamed = ({ name, service, containerId }: KnownTask, source: string): boolean =>
  name === source || service === source || (source.length >= shortIdLength && containerId.startsWith(source));
