/** Translates buildah's output and errors into those of Docker's classic builder. */
import { invalid, SkeinError } from '../../base/index.ts';

/** `[1/2] STEP 3/5: RUN x` → `Step 3/5 : RUN x`, the form that clients parse. */
export function dockerLine(line: string): string {
  return line.replace(/^(?:\[\d+\/\d+\] )?STEP (\d+\/\d+): /, 'Step $1 : ');
}

/** @param lines the last lines on buildah's standard error. */
export function buildFailure(lines: readonly string[], exitCode: number): SkeinError {
  const text = lines.join('\n');
  const [, step = '', code = ''] = /at STEP "RUN (.*?)": .*exit status (\d+)/s.exec(text) ?? [];
  if (code !== '')
    return new SkeinError('Unknown', `The command '/bin/sh -c ${step}' returned a non-zero code: ${code}`);
  const message = lines
    .findLast((line) => /^(Error|error)/.test(line))
    ?.replace(/^(Error: |error )+/, '')
    .trim();
  return invalid(message ?? `buildah ended with exit code ${exitCode}: ${lines.at(-1) ?? ''}`);
}
