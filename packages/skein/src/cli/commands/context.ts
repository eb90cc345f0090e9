/** `skein context …`: the addresses of daemons, shared with `docker context`. */

import { CommandError } from '../../base/command-error.ts';
import { keyValues, parseBoolean } from '../../base/input/words.ts';
import { asObject, asText, type JsonObject } from '../../base/text/json.ts';
import { naturalOrder } from '../../base/text/natural-order.ts';
import {
  ContextStore,
  checkContextName,
  defaultContext,
  dockerEndpoint,
  type TlsPart,
  tlsParts,
} from '../client/contexts.ts';
import { parseHost } from '../client/host.ts';
import { type Environment, readSettings, readUserFile, settingsPath } from '../client/settings.ts';
import {
  currentContext,
  defaultAddress,
  hasDockerTls,
  saveChoice,
  savedContext,
  usualTlsFiles,
} from '../client/target.ts';
import { command } from '../command/command.ts';
import { inspectAll, type Listing, printList } from '../output/index.ts';
import { forEachName } from './each.ts';
import { formatFlag, inspectFlag } from './flags.ts';

const endpoints = (Host: string, SkipTLSVerify = false): JsonObject => ({ docker: { Host, SkipTLSVerify } });

const defaultMetadata = (environment: Environment): JsonObject => ({
  Name: defaultContext,
  Metadata: { Description: 'Current SKEIN_HOST or DOCKER_HOST based configuration' },
  Endpoints: endpoints(defaultAddress(environment)),
});

interface Row {
  readonly metadata: JsonObject;
  readonly isCurrent: boolean;
}

const listing: Listing<Row> = {
  goType: '*formatter.clientContextContext',
  table: ['Name', 'Description', 'DockerEndpoint'],
  cells: { Name: '{{.Name}}{{if .Current}} *{{end}}' },
  quiet: 'Name',
  columns: {
    Current: { header: '', value: ({ isCurrent }) => isCurrent },
    Description: { header: 'DESCRIPTION', value: ({ metadata }) => asText(asObject(metadata.Metadata).Description) },
    DockerEndpoint: { header: 'DOCKER ENDPOINT', value: ({ metadata }) => dockerEndpoint(metadata).host },
    Name: { header: 'NAME', value: ({ metadata }) => asText(metadata.Name) },
  },
};

const list = command(
  'ls [OPTIONS]',
  'List contexts',
  `
  ${formatFlag}
  -q, --quiet  Only show context names
  `,
  async ({ environment, out }, flags) => {
    const current = currentContext(environment);
    const rows = [defaultMetadata(environment), ...new ContextStore(environment).list()]
      .sort((left, right) => naturalOrder(asText(left.Name), asText(right.Name)))
      .map((metadata) => ({ metadata, isCurrent: metadata.Name === current }));
    printList(out, listing, rows, { format: flags.text('format'), quiet: flags.on('quiet') });
  },
  { aliases: ['list'] },
);

const show = command('show', 'Print the name of the current context', '', async ({ environment, out }) => {
  out.write(`${currentContext(environment)}\n`);
});

const use = command(
  'use [OPTIONS] [CONTEXT]',
  'Set the current context of skein',
  '--follow-docker  Always use the context that "docker" uses',
  async ({ environment, out, err }, flags, [name]) => {
    if (flags.on('follow-docker') === (name !== undefined))
      throw new CommandError('specify either a context or --follow-docker');
    if (name !== undefined && name !== defaultContext) new ContextStore(environment).host(name);
    saveChoice(environment, name === undefined ? { followDocker: true } : { currentContext: name });
    const chosen = name ?? currentContext(environment);
    out.write(`${chosen}\n`);
    err.write(`Current context is now "${chosen}"\n`);
    const stronger = ['SKEIN_HOST', 'SKEIN_CONTEXT', 'DOCKER_HOST', 'DOCKER_CONTEXT'].find((key) => environment[key]);
    if (stronger && currentContext(environment) !== chosen)
      err.write(`Warning: ${stronger} overrides it. Unset the variable, or use --context.\n`);
  },
);

const create = command(
  'create [OPTIONS] CONTEXT',
  'Create a context',
  `
  --description string  Description of the context
  --docker strings      Set the endpoint: host=ADDRESS, ca=FILE, cert=FILE, key=FILE, skip-tls-verify=true
  --from string         Create context from a named context
  `,
  async ({ environment, out, err }, flags, [name = '']) => {
    const store = new ContextStore(environment);
    checkContextName(name);
    if (store.has(name)) throw new CommandError(`context "${name}" already exists`);
    if (flags.changed('docker') && flags.changed('from'))
      throw new CommandError('cannot use --docker flag when --from is set');
    const options = flags.changed('docker')
      ? keyValues(flags.list('docker'))
      : optionsOf(environment, flags.text('from') || currentContext(environment));
    const description = flags.text('description');
    const { Endpoints, material } = endpointOf(options);
    store.create(name, { Metadata: description ? { Description: description } : {}, Endpoints }, material);
    out.write(`${name}\n`);
    err.write(`Successfully created context "${name}"\n`);
  },
);

/** @returns the options of `--docker` that would create a context like this one. */
function optionsOf(environment: Environment, name: string): Record<string, string> {
  if (name === defaultContext) {
    const files = hasDockerTls(environment) ? usualTlsFiles(environment) : {};
    return { host: defaultAddress(environment), ...files };
  }
  const store = new ContextStore(environment);
  const { host, skipsVerify } = dockerEndpoint(store.metadata(name));
  return { host, 'skip-tls-verify': String(skipsVerify), ...store.tlsFiles(name) };
}

function endpointOf(options: Readonly<Record<string, string>>): {
  Endpoints: JsonObject;
  material: Map<TlsPart, Buffer>;
} {
  const known = ['host', ...tlsParts, 'skip-tls-verify'];
  const unknown = Object.keys(options).find((key) => !known.includes(key));
  if (unknown !== undefined) throw new CommandError(`unknown option ${unknown} in --docker: use ${known.join(', ')}`);
  const { host, cert, key, 'skip-tls-verify': skip = 'false' } = options;
  if (!host) throw new CommandError('--docker needs host=ADDRESS');
  parseHost(host);
  const skips = parseBoolean(skip);
  if (skips === undefined) throw new CommandError(`invalid skip-tls-verify ${skip}: use true or false`);
  if (!cert !== !key) throw new CommandError('--docker needs both cert and key, or neither');
  const material = new Map<TlsPart, Buffer>();
  for (const part of tlsParts) {
    const path = options[part];
    if (!path) continue;
    const pem = readUserFile(path);
    if (!pem.includes('-----BEGIN ')) throw new CommandError(`${part}=${path} is not a PEM file`);
    material.set(part, pem);
  }
  return { Endpoints: endpoints(host, skips), material };
}

const inspect = command(
  'inspect [OPTIONS] [CONTEXT...]',
  'Display detailed information on one or more contexts',
  inspectFlag,
  async (context, flags, names) => {
    const { environment } = context;
    const store = new ContextStore(environment);
    const describe = (name: string): JsonObject => {
      if (name === defaultContext) {
        const Storage = { MetadataPath: '<IN MEMORY>', TLSPath: '<IN MEMORY>' };
        return { ...defaultMetadata(environment), TLSMaterial: {}, Storage };
      }
      const docker = Object.keys(store.tlsFiles(name)).map((part) => `${part}.pem`);
      return { ...store.metadata(name), TLSMaterial: docker.length > 0 ? { docker } : {}, Storage: store.paths(name) };
    };
    const wanted = names.length > 0 ? names : [currentContext(environment)];
    await inspectAll(context, wanted, flags.text('format'), async (name) => JSON.stringify(describe(name)));
  },
);

const remove = command(
  'rm [OPTIONS] CONTEXT [CONTEXT...]',
  'Remove one or more contexts',
  '-f, --force  Force the removal of a context in use',
  (context, flags, names) =>
    forEachName(context, names, async (name) => {
      const { environment } = context;
      const store = new ContextStore(environment);
      if (name === defaultContext) throw new CommandError('default context cannot be removed');
      const isOwn = savedContext(environment) === name;
      if (readSettings(settingsPath(environment, 'config.json')).currentContext === name)
        throw new CommandError(`context "${name}" is in use by docker: run docker context use default first`);
      if (!flags.on('force')) {
        if (!store.has(name)) throw new CommandError(`context "${name}" does not exist`);
        if (isOwn) throw new CommandError(`context "${name}" is in use, set -f flag to force remove`);
      }
      if (isOwn) saveChoice(environment, { currentContext: defaultContext });
      store.remove(name);
      return name;
    }),
  { aliases: ['remove'] },
);

export const contextCommands = [create, inspect, list, remove, show, use];
