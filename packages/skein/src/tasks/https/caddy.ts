/** Runs Caddy's commands in a container of the proxy. Its admin socket is in that container alone. */
import type { Readable } from 'node:stream';
import { unlessAborted, withTimeout } from '../../base/index.ts';
import type { Execs } from '../../runtime/container/index.ts';
import { mountPoint } from './caddyfile.ts';

const commandMs = 15_000;
/** The end of the output, which has the error. */
const keptCharacters = 4_000;
/** It fits into one line of an excerpt. */
const shownCharacters = 239;

/** @param file a Caddyfile in the proxy's directory. @returns Caddy's error, or '' for success. */
export type RunCaddy = (
  containerId: string,
  verb: 'reload' | 'validate',
  file: string,
  signal: AbortSignal,
) => Promise<string>;

export const caddyIn =
  (execs: Execs): RunCaddy =>
  async (containerId, verb, file, closing) => {
    const signal = withTimeout(closing, commandMs);
    const id = await execs.create(containerId, {
      Cmd: ['caddy', verb, '--adapter', 'caddyfile', '--config', `${mountPoint}/${file}`],
      ...{ Env: [], User: '', WorkingDir: '', Tty: false, Privileged: false },
      ...{ AttachStdin: false, AttachStdout: true, AttachStderr: true },
    });
    try {
      const { stdout, stderr } = await execs.start(id);
      const output = await unlessAborted(Promise.all([endOf(stdout), endOf(stderr)]), signal);
      await execs.waitForExit(id, signal);
      const { ExitCode } = execs.inspect(id);
      return ExitCode === 0 ? '' : errorIn(output.join('\n')) || `caddy ${verb} has exited with ${ExitCode}`;
    } finally {
      await execs.hangUp(id);
    }
  };

async function endOf(stream: Readable | undefined): Promise<string> {
  let text = '';
  for await (const chunk of stream ?? []) text = (text + String(chunk)).slice(-keptCharacters);
  return text;
}

/** Caddy puts the cause last, after each step that has led to it. */
function errorIn(output: string): string {
  const line =
    output.split('\n').findLast((each) => each.startsWith('Error: ')) ?? output.trim().split('\n').at(-1) ?? '';
  const text = line
    .replace(/^Error: (adapting config using caddyfile: )?(parsing caddyfile tokens for '(route|handle)': )*/, '')
    .replace(/^loading http app module: .*provision http\.\w+\.(\w+): /, '$1: ')
    .replace(/,? import chain:? ?\[.*/, '')
    .replaceAll(new RegExp(`, at ${mountPoint}/(trial|Caddyfile):\\d+`, 'g'), '')
    .replaceAll(new RegExp(`${mountPoint}/snippets/\\w+:`, 'g'), 'line ');
  return text.length > shownCharacters ? `…${text.slice(-shownCharacters)}` : text;
}
