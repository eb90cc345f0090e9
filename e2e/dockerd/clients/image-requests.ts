/** Requests to the routes of images that an engine should reject, and the `changes` of a commit. None needs a registry. */
import { isDeepStrictEqual } from 'node:util';
import { asText } from '../../../packages/skein/src/base/text/json.ts';
import { at } from '../../support/json.ts';
import type { Seen } from '../../support/recorded.ts';
import { type Engine, isolated } from './engine.ts';

const digest = `sha256:${'0'.repeat(64)}`;
const names = ['repo=UPPER', 'repo=a&tag=-', 'repo=a&tag=b:c', `repo=a@${digest}`, 'repo=a//b', 'repo=sha256'];
const commit = (change: string): string => `POST /commit?container=source&changes=${encodeURIComponent(change)}`;

const requests: readonly string[] = [
  ...['missing', 'UPPER', 'a:-', digest].flatMap((name) => [
    ...(name === digest ? ['json', 'history'] : ['json', 'history', 'get']).map(
      (action) => `GET /images/${name}/${action}`,
    ),
    `POST /images/${name}/tag?repo=a`,
    `DELETE /images/${name}`,
  ]),
  'GET /images/get?names=missing',
  'GET /images/ubuntu/nope',
  'POST /images/ubuntu/nope',
  'DELETE /images/%20',
  ...[{ nope: ['x'] }, { dangling: ['x'] }, { before: ['missing'] }, { since: ['missing'] }, { until: ['x'] }].map(
    (filters) => `GET /images/json?filters=${JSON.stringify(filters)}`,
  ),
  'GET /images/json?filters={"reference":["nothing"],"before":["missing"]}',
  'GET /images/json?filters=x',
  ...[{ nope: ['x'] }, { dangling: ['x'] }, { until: ['x'] }].map(
    (filters) => `POST /images/prune?filters=${JSON.stringify(filters)}`,
  ),
  ...names.map((query) => `POST /images/ubuntu/tag?${query}`),
  'POST /images/missing/tag?repo=UPPER',
  ...names.slice(0, -1).map((query) => `POST /images/create?fromSrc=-&${query}`),
  'POST /images/create?fromSrc=-&changes=RUN%20x',
  ...['UPPER', 'a//b', 'localhost:1/a&tag=-', 'localhost:1/a&tag=sha256:0', 'scratch&tag=latest'].map(
    (image) => `POST /images/create?fromImage=${image}`,
  ),
  ...['nope', 'linux/*', 'linux/a%20b'].map((text) => `POST /images/create?fromImage=localhost:1/a&platform=${text}`),
  'POST /containers/create?platform=nope',
  'GET /distribution/UPPER/json',
  'POST /commit?container=missing',
  ...names.slice(0, -1).map((query) => `POST /commit?container=source&${query}`),
  ...[
    ...['RUN x', 'NOPE x', 'ENV', 'ENV a', 'ENV a=b c', 'ENV =b', 'ENV a="b', `ENV a=\${b`, `ENV a=\${b:?lost}`],
    ...['LABEL', 'EXPOSE', 'EXPOSE x', 'EXPOSE 80/x', 'USER', 'WORKDIR', 'VOLUME', 'VOLUME [""]', 'STOPSIGNAL NOPE'],
    ...['ONBUILD FROM x', 'HEALTHCHECK x', 'HEALTHCHECK CMD'],
  ].map(commit),
];

/** With the field that each of them sets. */
const changes: readonly (readonly [field: string, text: string])[] = [
  ['Env', 'ENV PATH=/x:$PATH'],
  ['Env', `ENV A=new B=$A C='$A' D="$A \\"b\\" \\n" E=\\$A F=a\\ b G=$NONE. H=$`],
  ['Env', `ENV B=\${NONE:-$A} C=\${A:+set} D=\${EMPTY-x} E=\${EMPTY:-"x"} F=\${A}b`],
  ['Env', 'ENV B "$A"  and more\nENV C=$B'],
  ['Labels', 'LABEL "a b"=$A $A=c'],
  ['WorkingDir', 'WORKDIR /$A\nWORKDIR b/../c'],
  ['User', 'USER $A'],
  ['Volumes', 'VOLUME ["/$A", "/a b"]\nVOLUME /b /c'],
  ['ExposedPorts', 'EXPOSE $PORTS 90-91/UDP'],
  ['StopSignal', `STOPSIGNAL \${NONE:-HUP}`],
  ['Cmd', 'CMD echo $A'],
];

export async function answersToImageRequests(engine: Engine): Promise<Seen> {
  const Env = ['PATH=/bin', 'A=old', 'EMPTY=', 'PORTS=80 81'];
  await engine.must('POST /containers/create?name=source', { ...isolated, Env });
  const seen: Seen = {};
  for (const request of requests)
    seen[decodeURIComponent(request)] = await engine.outcome(
      request,
      request.includes('/containers/') ? isolated : undefined,
    );
  const base = at(await engine.must('GET /images/ubuntu/json'), 'Id');
  for (const [field, text] of changes) {
    const id = asText(at(await engine.must(commit(text)), 'Id'));
    const image = await engine.must(`GET /images/${id}/json`);
    seen[text] = { [field]: at(image, 'Config', field), hasParent: at(image, 'Parent') === base };
    await engine.must(`DELETE /images/${id}?noprune=1`);
  }
  await engine.must('DELETE /containers/source');
  return seen;
}

/** Requests that Skein answers with another status. */
const otherStatus: readonly (readonly [request: RegExp, status: number])[] = [
  // No image has an invalid name.
  [/ \/images\/(UPPER|a:-| |missing\/tag\?repo=UPPER)/, 404],
  [/"until"/, 400],
  [/"nothing"/, 200],
  [/=(USER|STOPSIGNAL NOPE)$/, 201],
];
/** Requests for which only the status is compared. */
const otherWords = /UPPER|missing\/get|names=missing|repo=a@|fromImage=localhost:1\/a&(tag|platform=linux)|\{b$/;

export function isSameImageOutcome(request: string, skein: unknown, dockerd: unknown): boolean {
  if (typeof skein !== 'string' || typeof dockerd !== 'string') return isDeepStrictEqual(skein, dockerd);
  const status = otherStatus.find(([pattern]) => pattern.test(request))?.[1];
  if (status !== undefined) return skein.startsWith(String(status));
  const words = otherWords.test(request) ? '' : dockerd.slice(4).toLowerCase();
  return skein.startsWith(dockerd.slice(0, 3)) && skein.toLowerCase().includes(words);
}
