/** Clients with a role. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { AccessRequest } from '../../../packages/skein/src/base/engine-api/index.ts';
import { skeinBinary } from '../../support/cluster.ts';

/** Sends one request on a new connection, which it limits first. */
export async function callAs(socketPath: string, role: AccessRequest, method: string, path: string, body?: unknown) {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  const send = async (method: string, path: string, body: unknown) => {
    const headers = { 'Content-Type': 'application/json' };
    const sent = request({ socketPath, agent, method, path, headers, signal: AbortSignal.timeout(60_000) });
    const [response] = await once(sent.end(JSON.stringify(body)), 'response');
    return { status: response.statusCode as number, text: await text(response), isReused: sent.reusedSocket };
  };
  try {
    assert.equal((await send('POST', '/skein/access', role)).status, 204);
    const answer = await send(method, path, body);
    assert.ok(answer.isReused);
    return answer;
  } finally {
    agent.destroy();
  }
}

/** Stands in for ssh with a forced command. @returns the variables of a client. */
export function forcedCommand(directory: string, flags: string, skein = skeinBinary): string[] {
  const script = `#!/bin/sh\nexec env -u DOCKER_HOST -u SKEIN_HOST ${skein} system dial-stdio ${flags}\n`;
  writeFileSync(join(directory, 'ssh'), script, { mode: 0o755 });
  return [`PATH=${directory}:${process.env.PATH}`, 'DOCKER_HOST=ssh://ci', 'SKEIN_HOST=ssh://ci'];
}
