/**
 * Gives tests the commands of the README and the guides. `followGuide` runs console blocks, which have `node1# command`
 * or `laptop$ command`, and its output. `commandsOf` returns the commands of other blocks. scripts/manual.test.ts looks
 * for the calls of both.
 */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { eventually } from './cluster.ts';
import { type Block, blocksAt, commandsIn } from './markdown.ts';
import { notRun } from './not-run.ts';

const stepMs = 60_000;
/** Read-only commands are repeated until they print what the guide shows. All others run once. */
const looks = /^docker (node (ls|ps)|service (ps|ls)|ps|exec|info) /;

export interface Step {
  readonly host: string;
  readonly command: string;
  readonly shows: readonly string[];
}

export interface GuideRunner {
  /** Runs a command. @returns what it printed, errors included. @throws Error if it fails and the guide shows no error. */
  run(step: Step): string | Promise<string>;
  /** Acts on `<!-- test: … -->`, which readers do not see: a host that dies, for example. */
  prepare?(what: string): Promise<void>;
}

export const isExcused = (place: string, command: string): boolean =>
  notRun.some(([where, commands]) => [place, place.split('#')[0]].includes(where) && commands.test(command));

/**
 * @param place a page and an anchor, such as `README.md#skein`.
 * @param count the number of commands that the caller runs, so that it cannot miss a new one.
 * @returns the section's commands, except those of console blocks and of not-run.ts.
 */
export function commandsOf(place: string, count: number): string[] {
  const commands = blocksAt(place)
    .filter(({ language }) => language !== 'console')
    .flatMap(commandsIn)
    .filter((command) => !isExcused(place, command));
  assert.equal(commands.length, count, `a test runs ${count} commands of ${place}, which has:\n${commands.join('\n')}`);
  return commands;
}

/** @returns the first block in this language of a page or section. */
export function fileOf(place: string, language: string): string {
  return (
    blocksAt(place).find((block) => block.language === language)?.text ?? assert.fail(`no ${language} in ${place}`)
  );
}

/**
 * Runs all commands of a guide, each as a subtest, and compares what they print.
 * @param name a file in docs/. @param section a heading's anchor: only the commands below it.
 */
export async function followGuide(
  context: TestContext,
  name: string,
  runner: GuideRunner,
  section = '',
): Promise<void> {
  const steps = blocksAt(section === '' ? `docs/${name}` : `docs/${name}#${section}`).flatMap(stepsOf);
  assert.ok(steps.length > 3, `${steps.length} steps`);
  for (const step of steps) {
    if (typeof step === 'string') {
      await runner.prepare?.(step);
      continue;
    }
    await context.test(`${step.host}# ${step.command}`, async () => {
      const expected = step.shows.length === 0 ? /^$/ : pattern(step.shows);
      const check = async (): Promise<true> => {
        assert.match((await runner.run(step)).trim(), expected);
        return true;
      };
      if (looks.test(`${step.command} `)) await eventually(step.command, check, stepMs);
      else await check();
    });
  }
}

function stepsOf({ language, text }: Block): (Step | string)[] {
  if (language === 'test') return [text];
  if (language !== 'console') return [];
  const commands = text.split(/^(?=node\d# |laptop\$ )/m).filter(Boolean);
  return commands.map((lines) => {
    const [first = '', ...shows] = lines.trimEnd().split('\n');
    const [, host = '', command = ''] = /^(node\d|laptop)[#$] (.*)$/.exec(first) ?? [];
    return { host, command, shows };
  });
}

/** `…` matches anything, and several lines if it stands alone. Spaces and tabs are equivalent. */
function pattern(lines: readonly string[]): RegExp {
  const escaped = lines.map((line) =>
    line === '…'
      ? '[\\s\\S]*'
      : line
          .split('…')
          .map((part) => part.trim().split(/\s+/).map(RegExp.escape).join('\\s+'))
          .join('\\s*.*'),
  );
  return new RegExp(`^\\s*${escaped.join('\\s*')}\\s*$`);
}
