/** `skein top` without a container: the traffic of the cluster, as a page that follows it. */

import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { CommandError } from '../../../base/command-error.ts';
import { errorText } from '../../../base/errors.ts';
import { parseExactJson } from '../../../base/text/json-text.ts';
import type { FlowsUpdate } from '../../../observe/traffic/types.ts';
import { askReport } from '../../client/answers.ts';
import type { Context } from '../../command/command.ts';
import { printableData, verbatim } from '../../output/terminal.ts';
import { reportText } from '../doctor.ts';
import { runTrace, reportText as traceText } from '../trace.ts';
import { type Action, type Data, keysIn, type Model, press, start, updateFlows } from './model.ts';
import { draw, selectedOf } from './screen.ts';

/** Separate screen and hidden cursor; the top left corner; the end of a line. */
const terminal = {
  open: '\u001b[?1049h\u001b[?25l',
  close: '\u001b[?25h\u001b[?1049l',
  home: '\u001b[H',
  end: '\u001b[K',
};
const usualSize = { columns: 80, rows: 24 } as const;

type Input = Readable & { setRawMode?(raw: boolean): void; isTTY?: boolean };
type Output = Writable & { columns?: number; rows?: number; isTTY?: boolean };

/** Runs until the user quits. @throws CommandError without a terminal. */
export async function showTraffic(context: Context): Promise<void> {
  const [input, output] = [context.stdin as Input, context.out as Output];
  if (!input.isTTY || !output.isTTY)
    throw new CommandError('"skein top" without a container needs a terminal: use "skein flows" for a list');
  await using screen = new Screen(context, input, output);
  await screen.run();
}

class Screen implements AsyncDisposable {
  readonly #context: Context;
  readonly #input: Input;
  readonly #output: Output;
  readonly #closed = new AbortController();
  readonly #redraw = (): void => this.#draw();
  #isOpen = false;
  #model: Model = start;
  #data: Data = {
    cluster: { manager: false, nodes: [], services: [], tasks: [], networks: [] },
    flows: [],
    denials: [],
    seconds: 60,
    findings: [],
  };

  constructor(context: Context, input: Input, output: Output) {
    this.#context = context;
    this.#input = input;
    this.#output = output;
  }

  async run(): Promise<void> {
    const signal = AbortSignal.any([this.#context.signal, this.#closed.signal]);
    const { body } = await this.#context.client.call('GET', '/skein/live', { signal });
    this.#isOpen = true;
    this.#input.setRawMode?.(true);
    this.#output.write(verbatim(terminal.open));
    this.#output.on('resize', this.#redraw);
    this.#input.on('data', this.#onKeys).resume();
    try {
      let name = '';
      for await (const line of createInterface({ input: body })) {
        if (line.startsWith('event: ')) name = line.slice('event: '.length);
        else if (line.startsWith('data: ')) this.#take(name, line.slice('data: '.length));
      }
      if (!signal.aborted) throw new CommandError('the daemon has closed the connection');
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closed.abort();
    if (!this.#isOpen) return;
    this.#input.off('data', this.#onKeys).pause();
    this.#output.off('resize', this.#redraw);
    this.#input.setRawMode?.(false);
    this.#output.write(verbatim(terminal.close));
  }

  #take(name: string, text: string): void {
    const value = printableData(parseExactJson(text));
    if (name === 'cluster') this.#data = { ...this.#data, cluster: value as Data['cluster'] };
    if (name === 'findings') this.#data = { ...this.#data, ...(value as Pick<Data, 'findings'>) };
    if (name === 'flows') {
      const update = value as FlowsUpdate;
      const { seconds, denials = [] } = update;
      this.#data = { ...this.#data, flows: updateFlows(this.#data.flows, update), denials, seconds };
    }
    this.#draw();
  }

  readonly #onKeys = (chunk: Buffer): void => {
    for (const key of keysIn(chunk.toString())) {
      const [model, action] = press(this.#model, key, selectedOf(this.#model, this.#data));
      this.#model = model;
      void this.#act(action);
    }
    this.#draw();
  };

  async #act(action: Action): Promise<void> {
    if (action === undefined) return;
    if (action.kind === 'quit') {
      this.#closed.abort();
      return;
    }
    const isDoctor = action.kind === 'doctor';
    const title = isDoctor ? 'skein doctor' : `skein trace ${action.client} ${action.server}:${action.port}`;
    this.#show(title, 'running...');
    const { client } = this.#context;
    const { signal } = this.#closed;
    try {
      const text = isDoctor
        ? reportText(await askReport(client, 'POST /skein/doctor', { body: {}, signal }))
        : traceText(
            await runTrace(client, { source: action.client, target: action.server, port: action.port }, signal),
          );
      this.#show(title, text);
    } catch (error) {
      if (!signal.aborted) this.#show(title, errorText(error));
    }
  }

  #show(title: string, text: string): void {
    this.#model = { ...this.#model, page: { title, lines: printableData(text.trimEnd().split('\n')), scroll: 0 } };
    this.#draw();
  }

  #draw(): void {
    if (this.#closed.signal.aborted) return;
    const { columns: width = usualSize.columns, rows: height = usualSize.rows } = this.#output;
    const isColoured = !this.#context.environment.NO_COLOR;
    const lines = draw(this.#model, this.#data, { width, height }, isColoured);
    this.#output.write(verbatim(`${terminal.home}${lines.map((line) => `${line}${terminal.end}`).join('\r\n')}`));
  }
}
