/** The network of a build's steps: as that of a container of `docker run`. */
import { readFile } from 'node:fs/promises';
import { newHexId, SkeinError } from '../../base/index.ts';
import type { ContainerNetwork } from '../../net/sandbox/index.ts';
import type { ContainerRuntime } from '../container/types.ts';

/** Disposal removes the network. */
export interface StepNetwork extends AsyncDisposable {
  /** For buildah. */
  readonly flags: readonly string[];
}

const shared = (...flags: string[]): StepNetwork => ({ flags, [Symbol.asyncDispose]: async () => {} });

/** @param mode as in Docker's `--network`. @throws SkeinError NotFound, InvalidArgument. */
export async function openStepNetwork(
  mode: string,
  { network, runtime }: { readonly network: ContainerNetwork; readonly runtime: ContainerRuntime },
): Promise<StepNetwork> {
  if (mode === 'none') return shared('--network', mode);
  if (mode === 'host') return shared('--network', mode, ...dnsFlags(network.hostNetwork({}).resolvConf));
  if (mode.startsWith('container:')) {
    const { given, State, ResolvConfPath } = await runtime.inspect(runtime.find(mode.slice('container:'.length)));
    if (!State.Running) throw new SkeinError('Conflict', `cannot join network of a non running container: ${mode}`);
    const namespace = given.networkNamespace === '' ? 'host' : `ns:${given.networkNamespace}`;
    return shared('--network', namespace, ...dnsFlags(await readFile(ResolvConfPath, 'utf8')));
  }
  const bridge = network.findNodeNetwork(['', 'default'].includes(mode) ? 'bridge' : mode);
  if (!bridge)
    throw new SkeinError('NotFound', `network ${mode} not found on this host: builds can use bridges, host and none`);
  const containerId = newHexId();
  const close = (): Promise<void> => network.down(containerId);
  try {
    const { networkNamespace, resolvConf } = await network.up({
      containerId,
      containerName: `build-${containerId.slice(0, 12)}`,
      hostname: 'buildkitsandbox',
      networks: [{ kind: 'bridge', networkId: bridge.id, request: { aliases: [], ipv4Address: '', mac: '' } }],
      settings: {},
      exposedPorts: [],
      filtersPackets: false,
    });
    return { flags: ['--network', `ns:${networkNamespace}`, ...dnsFlags(resolvConf)], [Symbol.asyncDispose]: close };
  } catch (error) {
    await close();
    throw error;
  }
}

/** @param text of a resolv.conf(5). */
function dnsFlags(text: string): string[] {
  const flags: Readonly<Record<string, string>> = {
    nameserver: '--dns',
    search: '--dns-search',
    options: '--dns-option',
  };
  return text.split('\n').flatMap((line) => {
    const [keyword = '', ...values] = line.trim().split(/\s+/);
    const flag = flags[keyword];
    return flag === undefined ? [] : values.flatMap((value) => [flag, value]);
  });
}
