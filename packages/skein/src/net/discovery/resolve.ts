/** Answers a container's query from the names of the cluster, or forwards it. */
import type { NetworkNamespace } from '@skein/netlink';
import { answerQuestion, asksForAddress } from './answer.ts';
import { domainPort, resolverAddress } from './files.ts';
import type { Forwarder, ForwardResult, Transport, Upstream } from './forwarder.ts';
import { withListedNames } from './listed-names.ts';
import { type Query, type Question, recordType, responseCode, responseCodeOf } from './message.ts';
import type { Names } from './names.ts';
import { withOwnNames } from './own-names.ts';
import { isOutsideName, type QueryHistory } from './query-history.ts';
import type { Outcome } from './server.ts';
import type { StackNames } from './stack-names.ts';
import type { QueryResult, Resolver } from './types.ts';

/** Shared by all containers of a host. */
export interface Sources {
  readonly names: Names;
  /** The names of services, which need no task. */
  readonly listed: Names;
  /** The namespace from which the host's DNS servers are asked. */
  readonly host: NetworkNamespace;
  readonly forwarder: Forwarder;
  readonly history: QueryHistory;
}

/** The container that asks. */
export interface Asker {
  readonly resolver: Resolver;
  readonly namespace: NetworkNamespace;
  readonly stackNames: StackNames;
}

export function resolveQuery(
  { names, listed, host, forwarder, history }: Sources,
  asker: Asker,
  query: Query,
  message: Uint8Array,
  transport: Transport,
): Outcome | Promise<Outcome> {
  const { containerId, networks, links, own, ndots = 0 } = asker.resolver;
  const reply = answerQuestion(
    query.question,
    asker.stackNames.within(withListedNames(withOwnNames(names, own), listed)),
    networks,
    undefined,
    links,
  );
  if (reply !== undefined) {
    history.count('own');
    return { type: 'reply', reply };
  }
  if (ndots > 0 && asksForAddress(query.question) && !query.question.name.includes('.')) {
    history.unknown(containerId, query.question.name);
    history.count('unknown');
    return ownReply(responseCode.noError);
  }
  const upstreams = upstreamsOf(asker, host);
  const { name, type } = query.question;
  // Many addresses have broken reverse zones, which says nothing about the servers.
  const isTelling = !asker.resolver.internalOnly && isOutsideName(name) && type !== recordType.PTR;
  const count = isTelling ? history.upstreams.add.bind(history.upstreams) : undefined;
  if (upstreams.length === 0)
    count?.({ address: '', fromContainer: false }, { result: 'unreachable', milliseconds: 0 });
  return forwarder.forward(containerId, query, message, upstreams, transport, count).then((result) => {
    remember(history, asker.resolver, query.question, result);
    return outcomeOf(result);
  });
}

function remember(
  history: QueryHistory,
  { containerId, internalOnly, search = [] }: Resolver,
  question: Question,
  result: ForwardResult,
): void {
  const { name } = question;
  const kind = resultOf(result);
  history.count(kind);
  // Containers on internal networks are not meant to reach the servers, so a failure says nothing about these.
  if (!internalOnly) history.forwarded(name, result.type);
  if (kind === 'outside') history.known(containerId, name, search);
  else if (result.type !== 'busy' && asksForAddress(question) && !isCompleted(name, search))
    history.unknown(containerId, name);
}

/** The resolver tries each search domain, so only the name itself counts. */
const isCompleted = (name: string, search: readonly string[]): boolean =>
  search.some((domain) => name.toLowerCase().endsWith(`.${domain.toLowerCase()}`));

function upstreamsOf({ resolver, namespace }: Asker, host: NetworkNamespace): Upstream[] {
  return resolver.upstream.flatMap(({ address, port = domainPort, fromContainer }) => {
    // The server would forward the query to itself.
    if (fromContainer && address === resolverAddress && port === domainPort) return [];
    if (fromContainer) return { address, port, namespace, fromContainer };
    return resolver.internalOnly ? [] : { address, port, namespace: host, fromContainer };
  });
}

function resultOf(result: ForwardResult): QueryResult {
  if (result.type !== 'answer') return 'failed';
  const code = responseCodeOf(result.message);
  if (code === responseCode.nameError) return 'unknown';
  return code === responseCode.noError ? 'outside' : 'failed';
}

function outcomeOf(result: ForwardResult): Outcome {
  if (result.type === 'answer') return { type: 'forwarded', message: result.message };
  return ownReply(result.type === 'busy' ? responseCode.refused : responseCode.serverFailure);
}

/** A reply without answers that is not authoritative. */
function ownReply(code: number): Outcome {
  return { type: 'reply', reply: { code, authoritative: false, answers: [], timeToLive: 0 } };
}
