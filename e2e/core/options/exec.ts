/** A probe for each supported field of `POST /containers/ID/exec` and `POST /exec/ID/start`. */
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { callApi } from '../../support/api.ts';

interface ExecProbe {
  /** Body of the create request. Without `Cmd` and streams, it runs `script` and attaches both outputs. */
  readonly create?: Readonly<Record<string, unknown>>;
  readonly script?: string;
  /** Body of the start request. */
  readonly start?: Readonly<Record<string, unknown>>;
  /** Typed by the client, which then closes its side unless it waits to be detached. */
  readonly input?: string;
  readonly waits?: boolean;
  /** The answer's body, with its frames. */
  readonly prints: string | RegExp;
}

const both = 'echo out; echo error >&2';
const terminal = { Tty: true };

export const execCreateProbes: Readonly<Record<string, ExecProbe>> = {
  AttachStdin: { create: { AttachStdin: true }, script: 'cat', input: 'typed\n', prints: /typed\n$/ },
  AttachStdout: {
    create: { AttachStdout: true, AttachStderr: false },
    script: both,
    prints: '\x01\0\0\0\0\0\0\x04out\n',
  },
  AttachStderr: {
    create: { AttachStdout: false, AttachStderr: true },
    script: both,
    prints: '\x02\0\0\0\0\0\0\x06error\n',
  },
  ConsoleSize: {
    create: { ...terminal, ConsoleSize: [30, 100] },
    script: 'stty size',
    start: terminal,
    prints: /^30 100/,
  },
  DetachKeys: {
    create: { ...terminal, AttachStdin: true, DetachKeys: 'ctrl-a' },
    script: 'sleep 1000',
    start: terminal,
    input: '\x01',
    waits: true,
    prints: '',
  },
  Tty: { create: terminal, script: 'tty', start: terminal, prints: /^\/dev\/pts\/\d+\r\n$/ },
  Env: { create: { Env: ['COLOUR=blue'] }, script: 'echo $COLOUR', prints: /blue\n$/ },
  Cmd: { create: { Cmd: ['echo', 'a word'] }, prints: /a word\n$/ },
  Privileged: {
    create: { Privileged: true },
    script: 'grep CapEff /proc/self/status',
    prints: /CapEff:\s+(?!00000000a80425fb)/,
  },
  User: { create: { User: '1000:1001' }, script: 'id -u; id -g', prints: /1000\n.*1001\n$/s },
  WorkingDir: { create: { WorkingDir: '/proc' }, script: 'pwd', prints: /\/proc\n$/ },
};

export const execStartProbes: Readonly<Record<string, ExecProbe>> = {
  Detach: { script: 'echo loud; echo done > /tmp/detached', start: { Detach: true }, prints: /200 OK.*done\n$/s },
  Tty: { create: terminal, script: 'echo framed', start: { Tty: false }, prints: '\x01\0\0\0\0\0\0\x08framed\r\n' },
  ConsoleSize: {
    create: terminal,
    script: 'stty size',
    start: { ...terminal, ConsoleSize: [31, 99] },
    prints: /^31 99/,
  },
};

const patienceMs = 60_000;

/** Runs a probe in a container. @returns what differs from its expectation, '' if nothing does. */
export async function runExecProbe(socketPath: string, container: string, probe: ExecProbe): Promise<string> {
  const seen = await answerOf(socketPath, container, probe);
  const { prints } = probe;
  const isRight = typeof prints === 'string' ? seen === prints : prints.test(seen);
  return isRight ? '' : `expected ${prints}, but saw ${JSON.stringify(seen)}`;
}

async function answerOf(socketPath: string, container: string, probe: ExecProbe): Promise<string> {
  const { create = {}, script = '', start = {} } = probe;
  const request = { AttachStdout: true, AttachStderr: true, Cmd: ['sh', '-c', script], ...create };
  const created = await callApi(socketPath, 'POST', `/v1.51/containers/${container}/exec`, request);
  const { Id } = created.body as { Id?: string };
  if (Id === undefined) return JSON.stringify(created.body);
  const answer = await converse(socketPath, Id, JSON.stringify(start), probe);
  if (start.Detach !== true) return answer.slice(answer.indexOf('\r\n\r\n') + 4);
  return (
    answer +
    (await answerOf(socketPath, container, {
      script: 'until grep -s . /tmp/detached; do sleep 0.1; done',
      prints: /^/,
    }))
  );
}

/** Starts an exec on an upgraded connection. @returns everything that the engine sends. */
async function converse(
  socketPath: string,
  id: string,
  body: string,
  { input = '', waits }: ExecProbe,
): Promise<string> {
  const connection = connect(socketPath);
  const upgrade = body.includes('Detach') ? 'Connection: close' : 'Connection: Upgrade\r\nUpgrade: tcp';
  const headers = `Host: docker\r\n${upgrade}\r\nContent-Type: application/json\r\nContent-Length: ${body.length}`;
  connection.write(`POST /v1.51/exec/${id}/start HTTP/1.1\r\n${headers}\r\n\r\n${body}${input}`);
  let text = '';
  connection.setEncoding('latin1').on('data', (chunk: string) => {
    text += chunk;
    if (input !== '' && waits !== true) connection.end();
  });
  const ended = new Promise<string>((resolve) => connection.once('end', () => resolve('')));
  const problem = await Promise.race([ended, sleep(patienceMs, 'still attached', { ref: false })]);
  connection.destroy();
  return text + problem;
}
