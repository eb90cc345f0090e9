import { request } from 'node:http';
import type { AnswerOf, ErrorAnswer, ListRoutes, ObjectRoutes } from '../../base/engine-api/index.ts';
import { SkeinError } from '../../base/errors.ts';
import type { Host } from '../host.ts';

const timeoutMs = 60_000;

/** Calls the API of a host's skeind. @throws SkeinError with the daemon's message. */
export function callHost(host: Host, method: string, path: string, body?: object): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const headers = body === undefined ? {} : { 'Content-Type': 'application/json' };
    const call = request({ socketPath: host.paths.socket, method, path, headers, timeout: timeoutMs }, (response) => {
      let text = '';
      response.setEncoding('utf8').on('data', (part: string) => {
        text += part;
      });
      response.once('error', reject);
      response.once('end', () => {
        const value: unknown = text === '' ? undefined : JSON.parse(text);
        if ((response.statusCode ?? 0) < 400) resolve(value);
        else
          reject(new SkeinError('Unknown', (value as ErrorAnswer | undefined)?.message ?? `${method} ${path} failed`));
      });
    });
    call.once('timeout', () => call.destroy(new Error(`${method} ${path}: no answer in ${timeoutMs} ms`)));
    call.once('error', reject);
    call.end(body === undefined ? undefined : JSON.stringify(body));
  });
}

export const askHost = async <Path extends keyof ObjectRoutes | keyof ListRoutes>(
  host: Host,
  path: Path,
): Promise<AnswerOf<Path>> => (await callHost(host, 'GET', path)) as AnswerOf<Path>;
