/** Uses of HTTP in which Node's defaults differ from Go's. */
import type { Seen } from '../../support/recorded.ts';
import { type Engine, withoutIds } from './engine.ts';

export const head = (line: string, ...headers: string[]): string =>
  [`${line} HTTP/1.1`, 'Host: docker', ...headers, '', ''].join('\r\n');
const close = 'Connection: close';
const json = 'Content-Type: application/json';
const chunked = 'Transfer-Encoding: chunked';
const upgrade = ['Connection: Upgrade', 'Upgrade: tcp'];
const sized = (body: string): string => `Content-Length: ${body.length}`;
const inChunks = (...parts: string[]): string =>
  [...parts, ''].map((part) => `${part.length.toString(16)}\r\n${part}\r\n`).join('');

/** @returns the status codes of all answers. */
export const statuses = (answer: string): string =>
  [...answer.matchAll(/^HTTP\/1\.[01] (\d+)/gm)].map(([, code]) => code).join(' ');
const bodyOf = (answer: string): string => withoutIds(answer.slice(answer.indexOf('\r\n\r\n') + 4));

export async function answersToHttp(engine: Engine): Promise<Seen> {
  await engine.run('http');
  const volume = '{"Name":"http"}';
  const many = Array.from({ length: 3000 }, (_, number) => `X-${number}: x`);
  const requests = {
    'long URL': head(`GET /_ping?x=${'x'.repeat(900_000)}`, close),
    'long header': head('GET /_ping', `X-Long: ${'x'.repeat(900_000)}`, close),
    'header over 1 MB': head('GET /_ping', `X-Long: ${'x'.repeat(1_060_000)}`, close),
    'long name': head(`GET /containers/${'x'.repeat(2000)}/json`, close),
    'many headers': head('POST /volumes/create', ...many, json, sized(volume), close) + volume,
    'HTTP/1.0': 'GET /_ping HTTP/1.0\r\n\r\n',
    'no host': 'GET /_ping HTTP/1.1\r\nConnection: close\r\n\r\n',
    'empty host': 'GET /_ping HTTP/1.1\r\nHost:\r\nConnection: close\r\n\r\n',
    'bare line feeds': 'GET /_ping HTTP/1.1\nHost: docker\nConnection: close\n\n',
    'folded header': head('GET /_ping', 'X-Folded: a', ' b', close),
    'absolute URL': head('GET http://docker/v1.44/_ping', close),
    'echo -e': 'GET /_ping HTTP/1.0\r\n\n',
    pipelined: head('GET /_ping') + head('GET /_ping', close),
    continue: head('POST /volumes/create', 'Expect: 100-continue', json, sized(volume), close) + volume,
    'unknown expectation': head('GET /_ping', 'Expect: nope', close),
    'length and chunks': head('POST /volumes/create', json, sized(volume), chunked, close) + inChunks(volume),
    'text after JSON': `${head('POST /volumes/create', json, sized(`${volume}x`), close)}${volume}x`,
    'upgrade to HTTP/2':
      head('POST /volumes/create', 'Connection: Upgrade, close', 'Upgrade: h2c', json, chunked) + inChunks(volume),
    'parameters in a form': `${head('POST /containers/http/kill', 'Content-Type: application/x-www-form-urlencoded', 'Content-Length: 11', close)}signal=NOPE`,
    'not HTTP': 'hello\r\n\r\n',
  };
  const seen: Seen = {};
  for (const [name, request] of Object.entries(requests)) seen[name] = statuses(await engine.raw(request));
  seen['client closes its side'] = statuses(await engine.raw(head('GET /containers/http/json'), { end: true }));

  const starts = {
    'chunked upgrade': [[...upgrade, chunked], inChunks('{"Tty"', ':true}')],
    'upgrade without Connection': [['Upgrade: tcp', sized('{"Tty":true}')], '{"Tty":true}'],
    'no upgrade': [[sized('{"Tty":true}')], '{"Tty":true}'],
    'chunked, no upgrade': [[chunked], inChunks('{"Tty":true}')],
  } as const;
  for (const [name, [headers, body]] of Object.entries(starts)) {
    const id = await engine.createExec('http', { Cmd: ['cat'], AttachStdin: true, AttachStdout: true });
    const answer = await engine.raw(head(`POST /v1.44/exec/${id}/start`, json, ...headers) + body, { input: 'input' });
    seen[`exec: ${name}`] = [statuses(answer), bodyOf(answer)];
  }
  await engine.must('DELETE /containers/http?force=1');
  return seen;
}
