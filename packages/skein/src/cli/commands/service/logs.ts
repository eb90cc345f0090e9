import { CommandError } from '../../../base/command-error.ts';
import type { Service, Task } from '../../../base/engine-api/index.ts';
import { copy, demultiplex, writeTo } from '../../../base/engine-client/demultiplex.ts';
import { EngineError } from '../../../base/engine-client/errors.ts';
import { filterQuery } from '../../../base/engine-client/filters.ts';
import { NameResolver } from '../../../base/engine-client/names.ts';
import { inOrder } from '../../../base/engine-client/together.ts';
import { printable } from '../../../base/text/printable.ts';
import { type Context, command } from '../../command/command.ts';
import type { Flags } from '../../command/flags.ts';
import { shortId, timestampOf } from '../../output/index.ts';
import { verbatim } from '../../output/terminal.ts';

/**
 * `service logs`: prefixes each line with its task and node: `web.1.<task ID>@node1
 * text`.
 */
export const logs = command(
  'logs [OPTIONS] SERVICE|TASK',
  'Fetch the logs of a service or task',
  `
  --details              Show extra details provided to logs
  -f, --follow           Follow log output
  --no-resolve           Do not map IDs to Names in output
  --no-task-ids          Do not include task IDs in output
  --no-trunc             Do not truncate output
  --raw                  Do not neatly format logs
  --since string         Show logs since timestamp (e.g. "2013-01-02T13:23:37Z") or relative (e.g. "42m" for 42 minutes)
  -n, --tail string=all  Number of lines to show from the end of the logs
  -t, --timestamps       Show timestamps
  `,
  async (context, flags, [name = '']) => {
    const source = await findSource(context, name);
    const raw = flags.on('raw');
    // This comes first, because a request beside the stream would need another login through ssh.
    const formatter = raw || source.tty ? undefined : await LineFormatter.load(context, flags, source);
    const { body } = await context.client.call('GET', `/${source.kind}s/${source.id}/logs`, {
      query: {
        stdout: true,
        stderr: true,
        since: flags.text('since') ? timestampOf(flags.text('since')) : undefined,
        timestamps: flags.on('timestamps'),
        follow: flags.on('follow'),
        tail: flags.text('tail'),
        // The details identify the task and node of each line.
        details: raw ? flags.on('details') : true,
      },
    });
    if (source.tty) return await copy(body, context.out);
    await demultiplex(body, async (stream, piece) => {
      const target = stream === 'stdout' ? context.out : context.err;
      await writeTo(target, formatter ? verbatim(await formatter.format(piece.toString())) : piece);
    });
  },
);

interface Source {
  readonly kind: 'service' | 'task';
  readonly id: string;
  readonly tty: boolean;
  /** Number of digits of the highest slot, for padding names. */
  readonly slotWidth: number;
  readonly service?: Service;
  readonly task?: Task;
}

async function findSource(context: Context, name: string): Promise<Source> {
  try {
    const service = await context.client.get(`/services/${encodeURIComponent(name)}`);
    return {
      kind: 'service',
      service,
      id: service.ID ?? '',
      tty: service.Spec?.TaskTemplate?.ContainerSpec?.TTY === true,
      slotWidth: String(service.Spec?.Mode?.Replicated?.Replicas || 1).length,
    };
  } catch (error) {
    if (!(error instanceof EngineError) || error.status !== 404) throw error;
  }
  try {
    const task = await context.client.get(`/tasks/${encodeURIComponent(name)}`);
    return { kind: 'task', task, id: task.ID ?? '', tty: task.Spec?.ContainerSpec?.TTY === true, slotWidth: 1 };
  } catch (error) {
    if (!(error instanceof EngineError) || error.status !== 404) throw error;
    throw new CommandError(`no such task or service: ${name}`, 1, { cause: error });
  }
}

const prefix = 'com.docker.swarm.';

/** Replaces the details of each line by names. */
class LineFormatter {
  readonly #context: Context;
  readonly #flags: Flags;
  readonly #names: NameResolver;
  readonly #slotWidth: number;
  /** Bounded by the service's tasks. */
  readonly #tasks = new Map<string, Promise<string>>();

  readonly #listed: ReadonlyMap<Task['ID'], Task>;

  /** Lists the present tasks and their nodes. Later tasks cost a request each. */
  static async load(context: Context, flags: Flags, { service, task, id, slotWidth }: Source): Promise<LineFormatter> {
    const { client } = context;
    const isVerbatim = flags.on('no-resolve');
    const [tasks, nodes, services] = await inOrder([
      task ? [task] : client.list('/tasks', { query: { filters: filterQuery([], { service: [id] }) } }),
      isVerbatim ? [] : client.list('/nodes'),
      service
        ? [service]
        : client.list('/services', { query: { filters: filterQuery([], { id: [task?.ServiceID ?? ''] }) } }),
    ]);
    const names = new NameResolver(client, isVerbatim).learn(services, nodes);
    return new LineFormatter(context, flags, slotWidth, names, tasks);
  }

  private constructor(context: Context, flags: Flags, slotWidth: number, names: NameResolver, tasks: readonly Task[]) {
    this.#context = context;
    this.#flags = flags;
    this.#names = names;
    this.#listed = new Map(tasks.map((task) => [task.ID, task]));
    this.#slotWidth = slotWidth;
  }

  /** @param line `[timestamp ]key=value,… text`, with URL-encoded details. */
  async format(line: string): Promise<string> {
    const stamped = this.#flags.on('timestamps');
    const parts = line.split(' ');
    const [stamp, encoded = ''] = stamped ? parts : ['', ...parts];
    const text = parts.slice(stamped ? 2 : 1).join(' ');
    const details = new Map(
      encoded.split(',').map((pair): [string, string] => {
        const [key = '', value = ''] = pair.split('=');
        // As in a query, `+` stands for a space.
        return [decodeURIComponent(key.replaceAll('+', ' ')), decodeURIComponent(value.replaceAll('+', ' '))];
      }),
    );
    const task = await this.#task(details.get(`${prefix}task.id`) ?? '', details.get(`${prefix}node.id`) ?? '');
    const own = [...details].filter(([key]) => !key.startsWith(prefix) && key !== '');
    const shown =
      this.#flags.on('details') && own.length > 0
        ? `${own
            .map(([key, value]) => `${key}=${value}`)
            .sort()
            .join(',')} `
        : '';
    return printable(`${stamped ? `${stamp} ` : ''}${task}    | ${shown}`) + text;
  }

  #task(id: string, node: string): Promise<string> {
    let label = this.#tasks.get(id);
    if (!label) {
      label = this.#label(id, node);
      this.#tasks.set(id, label);
    }
    return label;
  }

  async #label(id: string, node: string): Promise<string> {
    const task = this.#listed.get(id) ?? (await this.#context.client.get(`/tasks/${encodeURIComponent(id)}`));
    const name = await this.#names.task(task);
    const shown = this.#flags.on('no-trunc') ? id : shortId(id);
    const slot = String(task.Slot || '');
    const label = `${name}${this.#flags.on('no-task-ids') ? '' : `.${shown}`}@${await this.#names.node(node)}`;
    return label + ' '.repeat(Math.max(0, this.#slotWidth - slot.length));
  }
}
