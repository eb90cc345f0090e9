/** The rule of one writer: which two slots may write to the same data. Pure. */
import { type Declaration, skeinLabels } from '../../../../base/labels/index.ts';
import { decision } from '../cases.ts';

/** A slot that writes, with what its service's labels say. */
export interface Writer {
  readonly service: string;
  readonly slot: bigint;
  /** '' outside of a stack. */
  readonly stack: string;
  /** The image's repository and the command. */
  readonly program: string;
  readonly environment: string;
  /** Of the last `docker stack deploy` that has written the service. '' if none is known. */
  readonly deploymentId: string;
  /** The user's own value of `skein.volumes`. The one that a deployment adds does not count. */
  readonly wish: 'share' | 'follow' | 'wait' | undefined;
  /** A deployment has set `share`, or may have. */
  readonly isShareImplied: boolean;
  /** Absent outside of a stack, and if Docker's client has deployed it. */
  readonly declaration: Declaration | undefined;
  /** The slot exists only because the service was scaled beyond its file. */
  readonly isSurplus: boolean;
}

/**
 * - `alone`: a label asks for one writer
 * - `raised`: the service has had this data alone, and has more replicas now
 * - `surplus`: the file has fewer replicas
 * - `successor`: the file no longer has the present writer, as after a renaming
 * - `leftover`: the file no longer has the arriving one
 * - `undeclared`: no file has both
 * - `twin`: a stack without a record runs one program under two names. That may be meant, so it only gets a warning
 * - `renamed`: in such a stack, the last deployment has left one of the two services out
 */
export type Objection = 'alone' | 'raised' | 'surplus' | 'successor' | 'leftover' | 'undeclared' | 'twin' | 'renamed';

export const asksToShare = ({ wish }: Writer): boolean => wish === 'share';

interface Pair {
  readonly arriving: Writer;
  readonly present: Writer;
  readonly isOneService: boolean;
  readonly isOneStack: boolean;
  /** The newer record of the two services. */
  readonly file: Declaration | undefined;
}

export const writersQuestion = 'May a slot write beside another?';

const verdictOn = decision<Pair, Objection | 'allowed'>(
  writersQuestion,
  {
    // Its tasks take turns, which is not this rule's concern.
    'both are the same slot': ({ isOneService, arriving, present }) =>
      isOneService && arriving.slot === present.slot && 'allowed',
    'both labels ask to share': ({ arriving, present }) => asksToShare(arriving) && asksToShare(present) && 'allowed',
    'a label asks for one writer': ({ arriving, present }) => [arriving.wish, present.wish].includes('wait') && 'alone',
    'both are replicas of a service in a file': ({ isOneService, file, arriving, present }) =>
      isOneService && file && (arriving.isSurplus || present.isSurplus ? 'surplus' : 'allowed'),
    // Docker's client writes every service of its file, also an unchanged one, and removes its record.
    'no deployment has written both services': ({ isOneStack, file, arriving, present }) =>
      isOneStack &&
      (file
        ? !arriving.declaration && !file.services.includes(arriving.service)
        : arriving.deploymentId !== present.deploymentId) &&
      'renamed',
    // Only their programs can tell a renaming from the parts of one application.
    'no deployment has written either, and they run one program': ({ isOneStack, file, arriving, present }) =>
      isOneStack && !file && arriving.deploymentId === '' && arriving.program === present.program && 'renamed',
    'their stack has no record': ({ isOneStack, file, arriving, present }) =>
      isOneStack &&
      !file &&
      (arriving.program + arriving.environment === present.program + present.environment ? 'twin' : 'allowed'),
    'the file no longer has the arriving service': ({ isOneStack, file, arriving }) =>
      isOneStack && !file?.services.includes(arriving.service) && 'leftover',
    'the file no longer has the present service': ({ isOneStack, file, present }) =>
      isOneStack && !file?.services.includes(present.service) && 'successor',
    'the file has both services': ({ isOneStack, arriving }) =>
      isOneStack && (arriving.isSurplus && !asksToShare(arriving) ? 'surplus' : 'allowed'),
  },
  () => 'undeclared',
);

/** @returns undefined if `arriving` may write beside `present`. */
export function objectionTo(arriving: Writer, present: Writer): Objection | undefined {
  const isOneService = arriving.service === present.service;
  const isOneStack = !isOneService && arriving.stack !== '' && arriving.stack === present.stack;
  const file = newerOf(arriving.declaration, present.declaration);
  const verdict = verdictOn({ arriving, present, isOneService, isOneStack, file });
  return verdict === 'allowed' ? undefined : verdict;
}

const newerOf = (a: Declaration | undefined, b: Declaration | undefined): Declaration | undefined =>
  a && b && b.revision > a.revision ? b : (a ?? b);

/** @returns what the user can do about an objection. */
export function remedyFor(objection: Objection, arriving: Writer, present: Writer): string {
  const fewer = `lower the replicas of ${arriving.service} again`;
  const first: Record<Objection, string> = {
    alone: 'use another name or node',
    raised: fewer,
    surplus: fewer,
    successor: `the file no longer declares that writer, so deploy with --prune, or run "skein service rm ${present.service}"`,
    leftover: `the file no longer declares ${arriving.service}, so remove it`,
    renamed: `if ${arriving.service} has replaced that service, deploy with --prune, or run "skein service rm ${present.service}". If the file has both, and they are not two databases, deploy it again`,
    twin: 'if one has replaced the other, remove the old one',
    undeclared: 'use another name or node, or mount it read-only',
  };
  return `${first[objection]}. To allow any number of writers, ${wayToShare([arriving, present])}`;
}

/** `service update` cannot tell the user's label from the one that a deployment has added, but the file can. */
export function wayToShare(writers: readonly Writer[]): string {
  const lacking = writers.filter((writer) => !asksToShare(writer));
  const names = [...new Set(lacking.map(({ service }) => service))].join(' and ');
  const place = lacking.some(({ stack }) => stack !== '') ? ' in deploy.labels' : '';
  return `give ${names} the label ${skeinLabels.volumes.key}=share${place}. A database must never get that label`;
}
