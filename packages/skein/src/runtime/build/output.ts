/** Translates buildah's output and errors into those of Docker's classic builder. */
import { invalid, SkeinError } from '../../base/index.ts';

/** The runtime of steps prints it, and buildah passes it on. */
export const hostNetworkRefusal = "a step asks for the host's network, which needs docker build --network host";

/** A `RUN` that has failed. */
export class StepFailure extends SkeinError {
  readonly exitCode: number;

  constructor(command: string, exitCode: number) {
    super('Unknown', `The command '/bin/sh -c ${command}' returned a non-zero code: ${exitCode}`);
    this.exitCode = exitCode;
  }
}

export const useBuildKit =
  'build with BuildKit: install the buildx plugin, and run docker build without DOCKER_BUILDKIT=0';

/** buildah's words for syntax that only BuildKit has. */
const newerSyntax = /only supports the --|parsing chmod|Unknown instruction|flag provided but not defined/;

/** @returns whether buildah has failed on a base image whose history has fewer steps than it has layers. */
export const lacksHistory = (error: unknown): boolean =>
  error instanceof SkeinError && /internal error: history lists \d+ non-empty layers/.test(error.message);

function withRemedy(message: string): string {
  const [, kind, id = ''] = /(secret|ssh) required but no \w+ with id "?(.*?)"? found/.exec(message) ?? [];
  if (kind !== undefined)
    return `a step mounts the ${kind} "${id}", which the classic builder cannot get. Add required=false to the mount, or ${useBuildKit}`;
  if (message.includes('must be an absolute path'))
    return `${message}. Give the mount an absolute target, or ${useBuildKit}`;
  // A dump of Go's structures follows an unknown instruction.
  if (newerSyntax.test(message)) return `${message.split(' &imagebuilder.')[0]}. For newer syntax, ${useBuildKit}`;
  return message;
}

/** `[1/2] STEP 3/5: RUN x` → `Step 3/5 : RUN x`, the form that clients parse. */
export function dockerLine(line: string): string {
  return line.replace(/^(?:\[\d+\/\d+\] )?STEP (\d+\/\d+): /, 'Step $1 : ');
}

/** @param lines the last lines on buildah's standard error. */
export function buildFailure(lines: readonly string[], exitCode: number): SkeinError {
  const text = lines.join('\n');
  if (text.includes(hostNetworkRefusal)) return invalid(hostNetworkRefusal);
  const [, step = '', code = ''] = /at STEP "RUN (.*?)": .*exit status (\d+)/s.exec(text) ?? [];
  if (code !== '') return new StepFailure(step, Number(code));
  const message = lines
    .findLast((line) => /^(Error|error)/.test(line))
    ?.replace(/^(Error: |error )+/, '')
    .trim();
  return invalid(message ? withRemedy(message) : `buildah ended with exit code ${exitCode}: ${lines.at(-1) ?? ''}`);
}
