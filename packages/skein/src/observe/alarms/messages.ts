/** The JSON that the webhook gets. Pure. */
import * as z from 'zod';
import { withoutQuotation } from '../../base/containers/evidence.ts';
import { shortened } from '../../swarm/manager/timeline/index.ts';
import type { Finding } from '../doctor/index.ts';
import type { Episode } from './episodes.ts';

const most = { bytes: 1_000, listed: 10, together: 5 } as const;

export const messageShape = z.looseObject({
  text: z.string(),
  /** `began`, `ended` or `test`. */
  state: z.string(),
  /** The same for the beginning and the end of one finding, and for a message that arrives twice. */
  id: z.string(),
  severity: z.string(),
  subject: z.string(),
  services: z.array(z.string()),
  nodes: z.array(z.string()),
  since: z.string(),
  /** The host name of the sender. */
  manager: z.string(),
});
export type Message = z.output<typeof messageShape>;

/** Slack reads `<…>` as a link or a mention, and Mattermost `@name` and `[…](…)`. A space without width ends those. */
const asText = (line: string): string =>
  shortened(line, most.bytes)
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
    .replace(/@|\](?=\()/g, '$&\u200b');

const textOf = (lines: readonly string[], manager: string): string =>
  [...lines.filter(Boolean), `Sent by Skein on ${manager}`].map(asText).join('\n');

const listed = (lines: readonly string[]): string[] => [
  ...lines.slice(0, most.listed),
  ...(lines.length > most.listed ? [`and ${lines.length - most.listed} more`] : []),
];

function fieldsOf({ id, severity, subject, services, nodes, since }: Episode, manager: string) {
  const names = { services: services.slice(0, most.listed), nodes: nodes.slice(0, most.listed) };
  const time = new Date(since).toISOString();
  return { id, severity, subject: shortened(subject, most.bytes), ...names, since: time, manager };
}

const headline = ({ state, severity, subject }: Pick<Message, 'state' | 'severity' | 'subject'>): string =>
  `${(state === 'ended' ? state : severity).toUpperCase()}: ${subject}`;

/** No filter knows all passwords, so the message quotes no program. @param symptoms their subjects. */
export function beganMessage(
  episode: Episode,
  finding: Finding,
  symptoms: readonly string[],
  manager: string,
): Message {
  const fields = { state: 'began', ...fieldsOf(episode, manager) };
  const { cause = '', remedy, possible } = finding;
  const own = withoutQuotation(cause);
  const quotes = own !== cause;
  const isTest = remedy === possible?.[0]?.test;
  const lines = [
    own,
    ...listed(symptoms.map((each) => `Symptom: ${each}`)),
    quotes ? `Output: skein timeline ${episode.services[0] ?? ''}`.trim() : '',
    // Possible causes come from the output, and their tests repeat parts of it.
    remedy && !(quotes && isTest) ? `${isTest ? 'Test for the first cause' : 'Next'}: ${remedy}` : '',
  ];
  return { text: textOf([headline(fields), ...lines], manager), ...fields };
}

export function endedMessage(episode: Episode, manager: string): Message {
  const fields = { state: 'ended', ...fieldsOf(episode, manager) };
  return { text: textOf([headline(fields), `It began at ${fields.since}`], manager), ...fields };
}

export function testMessage(id: string, date: number, manager: string): Message {
  const fields = { state: 'test', id, severity: 'note', subject: 'a test of the webhook', services: [], nodes: [] };
  const text = textOf(["TEST: this swarm's alarms will arrive here"], manager);
  return { text, ...fields, since: new Date(date).toISOString(), manager };
}

/** @returns the messages of one look. Many with the same state become one, which has the fields of the first. */
export function bundled(messages: readonly Message[]): Message[] {
  return [...Map.groupBy(messages, ({ state }) => state).values()].flatMap((group) => {
    const [first] = group;
    if (first === undefined || group.length <= most.together) return group;
    const lines = [`${group.length} findings ${first.state}`, ...listed(group.map(headline)), 'Next: skein timeline'];
    return { ...first, text: textOf(lines, first.manager) };
  });
}
