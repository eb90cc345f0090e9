import { createInterface } from 'node:readline';
import type { Context } from '../command/command.ts';

/** Asks for confirmation on the terminal. @returns whether the user said yes. @throws Error after Ctrl-C. */
export async function confirm(
  context: Omit<Context, 'client'>,
  warning: string,
  question = 'Are you sure you want to continue?',
): Promise<boolean> {
  context.out.write(`${warning}\n${question} [y/N] `);
  const lines = createInterface({ input: context.stdin, signal: context.signal });
  try {
    for await (const line of lines) return /^y(es)?$/i.test(line.trim());
    context.signal.throwIfAborted();
    return false;
  } finally {
    lines.close();
  }
}
