/** Renders the list of fields as the tables of docs/reference/compatibility.md, by the flags of Docker's commands. */
import { type Field, requests } from '../packages/skein/src/api/compatibility/index.ts';

/** A command of Docker's, the request that it sends, and the flags that the client handles by itself or sends elsewhere. */
export interface Command {
  readonly name: string;
  readonly request: string;
  readonly clientFlags: Readonly<Record<string, string>>;
}

const client = '';
export const commands: readonly Command[] = [
  {
    name: 'run',
    request: 'container create',
    clientFlags: {
      '--detach': client,
      '--detach-keys': client,
      '--disable-content-trust': client,
      '--env-file': client,
      '--help': client,
      '--kernel-memory': 'rejected: use `--memory`. Clients since API 1.42 do not send it',
      '--label-file': client,
      '--name': client,
      '--no-healthcheck': client,
      '--platform': 'an image of another platform than the host is rejected',
      '--pull': client,
      '--quiet': client,
      '--sig-proxy': client,
      '--use-api-socket': 'binds `/var/run/docker.sock`, where Skein listens if no dockerd does',
    },
  },
  { name: 'update', request: 'container update', clientFlags: {} },
  { name: 'exec', request: 'exec create', clientFlags: { '--detach': client, '--env-file': client } },
  {
    name: 'service create',
    request: 'service create',
    clientFlags: {
      '--detach': client,
      '--env-file': client,
      '--no-healthcheck': client,
      '--no-resolve-image': client,
      '--quiet': client,
      '--with-registry-auth':
        '`skein` reads `~/.docker/config.json` and asks its [credential helpers](client.md#registries)',
    },
  },
  { name: 'network create', request: 'network create', clientFlags: {} },
  {
    name: 'network connect',
    request: 'network connect',
    clientFlags: { '--alias': client },
  },
  {
    name: 'volume create',
    request: 'volume create',
    clientFlags: Object.fromEntries(
      'availability group limit-bytes required-bytes scope secret sharing topology-preferred topology-required type'
        .split(' ')
        .map((flag) => [`--${flag}`, 'rejected: cluster volumes need a CSI plugin, and Skein has no plugins']),
    ),
  },
  { name: 'secret create', request: 'secret create', clientFlags: {} },
  { name: 'config create', request: 'config create', clientFlags: {} },
  { name: 'swarm init', request: 'swarm init', clientFlags: { '--availability': client } },
  { name: 'swarm join', request: 'swarm join', clientFlags: { '--availability': client } },
  { name: 'node update', request: 'node update', clientFlags: { '--label-rm': client } },
];

/** @returns one section for each command: the flags that work as in Docker, then a table of the others. */
export function compatibilityTables(): string {
  return commands.map(section).join('\n\n');
}

function section({ name, request, clientFlags }: Command): string {
  const notes = new Map<string, Set<string>>();
  const add = (option: string, note: string): void => {
    notes.set(option, (notes.get(option) ?? new Set()).add(note));
  };
  const fields = Object.entries(requests[request] ?? {});
  /** The fields of a list's items go by the list's name if they all have the same note. */
  const shorten = (path: string, note: string): string => {
    const [list = ''] = path.split('[].');
    const items = fields.filter(([other]) => other.startsWith(`${list}[].`));
    return items.every(([, field]) => field.flag === '' && noteOf(field) === note) ? list : path;
  };
  for (const [path, field] of fields) {
    const note = noteOf(field);
    if (field.flag !== '') add(`\`${field.flag}\``, note);
    else if (note !== '') add(`\`${shorten(path, note)}\` (API)`, note);
  }
  for (const [flag, note] of Object.entries(clientFlags)) add(`\`${flag}\``, note);
  const works: string[] = [];
  const byNote = new Map<string, string[]>();
  for (const [option, all] of notes) {
    const note = [...all].filter(Boolean).join('; ');
    if (note === '') works.push(option);
    else byNote.set(note, [...(byNote.get(note) ?? []), option]);
  }
  const rows = [...byNote].map(([note, options]) => `| ${options.join(', ')} | ${note} |`).sort();
  return [
    `### docker ${name}`,
    ...(works.length > 0 ? [`Work as in Docker: ${works.sort().join(', ')}.`] : []),
    ...(rows.length > 0 ? [['| option | Skein |', '| --- | --- |', ...rows].join('\n')] : []),
  ].join('\n\n');
}

function noteOf({ state, note }: Field): string {
  if (state === 'rejected') return `rejected: ${note}`;
  return state === 'harmless' ? '' : note;
}
