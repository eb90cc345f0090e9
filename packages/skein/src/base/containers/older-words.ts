/**
 * dockerd and Skein 0.5.0 send and store only words. This is the one place that turns them into types, and it knows only
 * those that some code acts on. The texts are theirs, so they do not follow a change of today's words.
 */
import type { PlainWait, Refusal, Wait } from './task-waits.ts';

const filterWords: readonly (readonly [Refusal['filter'], string])[] = [
  ['resources', 'insufficient resources'],
  ['max-replicas', 'max replicas per node'],
  ['platform', 'unsupported platform'],
  ['host-port', 'host-mode port already in use'],
];

/** The group is the wait's detail. */
const ofErrors: readonly (readonly [PlainWait['kind'], RegExp])[] = [
  ['restore', /^the swarm was restored: (.*)/s],
  ['fewer-nodes', /^spread over fewer nodes: (.*)/s],
  ['new-volume', /^runs on a new volume: (.*)/s],
  ['late', /^not ready: (.*)/s],
  ['mount', /^(waiting for the (?:mount|path) .*)/s],
  ['no-address', /^(.*no addresses left.*)/s],
  ['data-elsewhere', /^(.*, so the task would miss data.*)/s],
];
const ofMessages: typeof ofErrors = [
  ['not-listening-yet', /^started: (it does not listen yet)$/],
  ['only-at-localhost', /^(?:starting|started): (.*only at localhost, not at 0\.0\.0\.0)$/s],
  ['step', /^(?:preparing|starting|started): (.*)/s],
];

function firstIn(text: string, patterns: typeof ofErrors): Wait[] {
  const [kind, pattern] = patterns.find(([, each]) => each.test(text)) ?? [];
  return kind ? [{ kind, detail: pattern?.exec(text)?.[1] ?? '' }] : [];
}

function inError(error: string): Wait[] {
  if (error.startsWith('no suitable node')) {
    const refusals = filterWords.flatMap(([filter, words]) => (error.includes(words) ? { filter, count: 0 } : []));
    return [{ kind: 'no-node', refusals }];
  }
  const [, service] = / belongs to (\S+)\.\d+, and a second writer could destroy it/.exec(error) ?? [];
  return service ? [{ kind: 'second-writer', service, detail: error }] : firstIn(error, ofErrors);
}

export function waitsInWords(error: string, message = ''): Wait[] {
  const [own = '', detail] = error.split(/(?:^|; )waits for its successor: /);
  return [
    ...inError(own),
    ...(detail ? [{ kind: 'successor', detail } as const] : []),
    ...firstIn(message, ofMessages),
  ];
}

/** @param message of an update's status. @returns its fields of the same names. */
export const setbackInWords = (message: string): { rollbackCause: string; lackedSuccessor: boolean } => ({
  rollbackCause: /^(?:rollback completed: )?(update rolled back.*)/s.exec(message)?.[1] ?? '',
  lackedSuccessor: message.includes('before it stopped'),
});

/** @param error of a move of volumes. */
export const isMoveWaitInWords = (error: string): boolean => error.startsWith('waiting for ');
