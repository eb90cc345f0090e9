/** Answers questions about names and addresses of the cluster. Pure. */

import {
  type Answer,
  addressOfReverseName,
  type Question,
  type Reply,
  recordClass,
  recordType,
  responseCode,
} from './message.ts';
import { hasName, type Names, type SearchedNetwork } from './names.ts';
import type { Resolver } from './types.ts';

/**
 * TTL of answers in seconds. Docker uses 600, so clients that cache answers (nginx, Envoy) keep connecting to tasks
 * that are gone. Here it is short, because an answer takes only microseconds.
 */
export const timeToLive = 5;

/**
 * The types that a name of the cluster answers itself, as in Docker (libnetwork resolver.go). The name may also be a public
 * domain, whose other records stay visible. An empty answer for MX makes mail go to the address (RFC 5321 section 5.1).
 */
const ownTypes: readonly number[] = [recordType.A, recordType.AAAA, recordType.MX, recordType.ANY];

/**
 * @returns an authoritative reply, or undefined if upstream servers have to answer. If the name has no address of the
 * requested family, the reply has no answers (NODATA, RFC 2308 section 2.2).
 */
export function answerQuestion(
  question: Question,
  table: Names,
  networks: readonly SearchedNetwork[],
  shuffle: <T>(items: readonly T[]) => readonly T[] = shuffled,
  links?: Resolver['links'],
): Reply | undefined {
  if (question.class !== recordClass.IN && question.class !== recordClass.ANY) return undefined;
  const found = findAnswers(question, table, networks, links);
  if (found === undefined) return undefined;
  return { code: responseCode.noError, authoritative: true, answers: shuffle(found), timeToLive };
}

function findAnswers(
  question: Question,
  table: Names,
  networks: readonly SearchedNetwork[],
  links: Resolver['links'],
): readonly Answer[] | undefined {
  const wants = (type: number): boolean => question.type === type || question.type === recordType.ANY;
  const reverse = addressOfReverseName(question.name);
  if (reverse !== undefined) {
    const name = wants(recordType.PTR) ? table.nameOf(reverse, networks) : undefined;
    return name === undefined ? undefined : [{ type: 'PTR', name }];
  }
  if (!ownTypes.includes(question.type)) return undefined;
  const linked = links && linkedName(question.name, links);
  const addresses =
    linked === undefined ? table.addresses(question.name, networks) : table.addresses(linked, links?.networks ?? []);
  if (addresses === undefined) return undefined;
  return addresses.map(answerOf).filter(({ type }) => wants(recordType[type]));
}

/** @returns what `ALIAS` or `ALIAS.NETWORK` stands for. It hides a service that has the alias as its name. */
function linkedName(asked: string, { targets, networks }: NonNullable<Resolver['links']>): string | undefined {
  if (targets.size === 0) return undefined;
  const name = asked.toLowerCase().replace(/\.$/, '');
  if (targets.has(name)) return targets.get(name);
  for (const [alias, target] of targets) {
    const suffix = name.slice(alias.length + 1);
    if (name.startsWith(`${alias}.`) && networks.some((network) => hasName(network, suffix)))
      return `${target}.${suffix}`;
  }
  return undefined;
}

/** @returns whether the question asks for addresses. Only then does a missing answer mean that the name is unknown. */
export const asksForAddress = ({ type }: Question): boolean => type === recordType.A || type === recordType.AAAA;

function answerOf(address: string): Answer {
  return address.includes(':') ? { type: 'AAAA', address } : { type: 'A', address };
}

/** Fisher-Yates shuffle. Math.random is good enough to spread load. */
function shuffled<T>(items: readonly T[]): readonly T[] {
  const result = [...items];
  for (let last = result.length - 1; last > 0; last--) {
    const other = Math.floor(Math.random() * (last + 1));
    const swapped = result[other] as T;
    result[other] = result[last] as T;
    result[last] = swapped;
  }
  return result;
}
