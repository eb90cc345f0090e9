/** The command line of the benchmark. */
import { parseArgs } from 'node:util';

export interface Options {
  /** Names of the sections to run. Empty means all. */
  readonly only: readonly string[];
  /** These sections replace those of the published run, whose others stay. */
  readonly amend: boolean;
  /** Number of rounds of each interleaved measurement. */
  readonly rounds: number;
  /** Duration of one turn of a traffic measurement, in seconds. */
  readonly seconds: number;
  /** Number of hosts of the large cluster. */
  readonly nodes: number;
  /** Number of simulated workers of the scale section, and of their tasks. */
  readonly workers: number;
  readonly tasks: number;
  /**
   * Flags of `skein daemon` for a further contestant in the traffic section. '' means none, undefined means the
   * kernel's own path.
   */
  readonly variant: string | undefined;
  /** Another built checkout, whose Skein is that contestant. */
  readonly against: string | undefined;
  /** Directory for the results and the pages. Undefined means that they are published in the checkout. */
  readonly output: string | undefined;
  /** Continues the saved run. */
  readonly resume: boolean;
  /** Runs nothing, and writes tables and chart again from the existing results. */
  readonly render: boolean;
}

export const usage = `Usage: npm run bench -- [options]
Without --output, the run is published. That needs a clean commit and the defaults.
  --only NAME[,NAME…]   Only these sections
  --amend               Add the sections of --only to the published run
  --rounds NUMBER       Rounds of each interleaved measurement (3)
  --seconds NUMBER      Length of one turn of a traffic measurement (0.2)
  --nodes NUMBER        Hosts of the large cluster (20)
  --workers NUMBER      Simulated workers of the scale section (500)
  --tasks NUMBER        Their tasks (10000)
  --variant=FLAGS       Flags of "skein daemon": a further contestant of traffic and http
                        (--fast-path=off, in traffic only; "" for none)
  --against CHECKOUT    The Skein of another built checkout is that contestant
  --output DIRECTORY    Write everything there, and publish nothing
  --resume              Continue an interrupted run with its next section
  --render              Only write the pages again, from the last results
  --list                List the sections
`;

/** The options that do not change the measurements. */
const publishable = ['resume', 'render', 'list', 'help'];

/** @throws Error for an unknown option, an invalid number, or a changed run that would be published. */
export function parseOptions(argv: readonly string[]): Options & { readonly list: boolean; readonly help: boolean } {
  const { values, tokens } = parseArgs({
    args: [...argv],
    tokens: true,
    options: {
      only: { type: 'string', default: '' },
      amend: { type: 'boolean', default: false },
      rounds: { type: 'string', default: '3' },
      seconds: { type: 'string', default: '0.2' },
      nodes: { type: 'string', default: '20' },
      workers: { type: 'string', default: '500' },
      tasks: { type: 'string', default: '10000' },
      variant: { type: 'string' },
      against: { type: 'string' },
      resume: { type: 'boolean', default: false },
      output: { type: 'string' },
      render: { type: 'boolean', default: false },
      list: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  });
  if (values.amend && values.only === '') throw new Error('--amend needs the sections: add --only NAME');
  const allowed = values.amend ? [...publishable, 'amend', 'only'] : publishable;
  const changed = tokens.find((token) => token.kind === 'option' && !allowed.includes(token.name));
  if (changed?.kind === 'option' && values.output === undefined)
    throw new Error(
      `only a whole run or --amend is published, with the defaults: ${changed.rawName} needs --output DIRECTORY`,
    );
  return {
    only: values.only.split(',').filter(Boolean),
    amend: values.amend,
    rounds: positive('--rounds', values.rounds),
    seconds: positive('--seconds', values.seconds),
    nodes: positive('--nodes', values.nodes),
    workers: positive('--workers', values.workers),
    tasks: positive('--tasks', values.tasks),
    variant: values.variant,
    against: values.against,
    output: values.output,
    resume: values.resume,
    render: values.render,
    list: values.list,
    help: values.help,
  };
}

function positive(name: string, text: string): number {
  const value = Number(text);
  if (!(value > 0)) throw new Error(`${name}: "${text}" is not a positive number`);
  return value;
}
