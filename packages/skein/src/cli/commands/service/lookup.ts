import { CommandError } from '../../../base/command-error.ts';
import type { ConfigReference, NetworkAttachment, SecretReference } from '../../../base/engine-api/index.ts';
import { filterQuery } from '../../../base/engine-client/filters.ts';
import type { Context } from '../../command/command.ts';
import { parseFileReference, parseNetwork } from './syntax.ts';

/** @returns the attachments for `--network` flags, with IDs instead of names, sorted by ID. */
export async function resolveNetworks(context: Context, texts: readonly string[]): Promise<NetworkAttachment[]> {
  const networks = await Promise.all(
    texts.map(async (text) => {
      const network = parseNetwork(text);
      return { ...network, Target: await networkId(context, network.Target ?? '') };
    }),
  );
  return networks.sort((left, right) => (left.Target < right.Target ? -1 : 1));
}

/** @returns the ID of a swarm network. */
export async function networkId(context: Context, name: string): Promise<string> {
  const network = await context.client.get(`/networks/${encodeURIComponent(name)}`, {
    query: { scope: 'swarm' },
  });
  return network.Id ?? '';
}

/** @returns the references for `--secret` flags, with the IDs for the names. */
export async function resolveSecrets(context: Context, texts: readonly string[]): Promise<SecretReference[]> {
  const files = await resolveFiles(context, texts, 'secret');
  return files.map(({ File, id, source }) => ({ File, SecretID: id, SecretName: source }));
}

/** @returns the references for `--config` flags, with the IDs for the names. */
export async function resolveConfigs(context: Context, texts: readonly string[]): Promise<ConfigReference[]> {
  const files = await resolveFiles(context, texts, 'config');
  return files.map(({ File, id, source }) => ({ File, ConfigID: id, ConfigName: source }));
}

async function resolveFiles({ client }: Context, texts: readonly string[], kind: 'secret' | 'config') {
  const files = texts.map(parseFileReference);
  const filters = filterQuery([], { name: files.map(({ source }) => source) });
  const found = await client.list(`/${kind}s`, { query: { filters } });
  return files.map((file) => {
    const id = found.find(({ Spec }) => Spec?.Name === file.source)?.ID;
    if (!id) throw new CommandError(`${kind} not found: ${file.source}`);
    return { ...file, id };
  });
}
