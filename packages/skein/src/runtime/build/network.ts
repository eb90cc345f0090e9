/** The network of a build's steps: as that of a container of `docker run`. */
import { readFile } from 'node:fs/promises';
import { newHexId, SkeinError } from '../../base/index.ts';
import type { ContainerNetwork, StartNetwork } from '../../net/sandbox/index.ts';
import type { ContainerRuntime } from '../container/types.ts';

/** Disposal removes the network. */
export interface StepNetwork extends AsyncDisposable {
  /** For buildah. */
  readonly flags: readonly string[];
  readonly isHost: boolean;
}

const shared = (mode: string, ...flags: string[]): StepNetwork => ({
  flags: ['--network', mode, ...flags],
  isHost: mode === 'host',
  [Symbol.asyncDispose]: async () => {},
});

/** @param mode as in Docker's `--network`. @throws SkeinError NotFound, InvalidArgument. */
export async function openStepNetwork(
  mode: string,
  { network, runtime }: { readonly network: ContainerNetwork; readonly runtime: ContainerRuntime },
): Promise<StepNetwork> {
  if (mode === 'none') return shared(mode);
  if (mode === 'host') return shared(mode, ...dnsFlags(network.hostNetwork({}).resolvConf));
  if (mode.startsWith('container:')) {
    const { given, State, ResolvConfPath } = await runtime.inspect(runtime.find(mode.slice('container:'.length)));
    if (!State.Running) throw new SkeinError('Conflict', `cannot join network of a non running container: ${mode}`);
    const namespace = given.networkNamespace === '' ? 'host' : `ns:${given.networkNamespace}`;
    return shared(namespace, ...dnsFlags(await readFile(ResolvConfPath, 'utf8')));
  }
  const step = await joinBridge(network, ['', 'default'].includes(mode) ? 'bridge' : mode);
  return { ...step, isHost: false, flags: ['--network', `ns:${step.networkNamespace}`, ...dnsFlags(step.resolvConf)] };
}

/**
 * Connects a namespace to a bridge until the result is disposed.
 * @param namespace the path of one that the builder has created. Default: a new one.
 */
export async function joinBridge(
  network: ContainerNetwork,
  name: string,
  namespace?: string,
): Promise<StartNetwork & AsyncDisposable> {
  const bridge = network.findNodeNetwork(name);
  if (!bridge)
    throw new SkeinError('NotFound', `network ${name} not found on this host: builds can use bridges, host and none`);
  const containerId = newHexId();
  const close = (): Promise<void> => network.down(containerId);
  try {
    if (namespace !== undefined) network.useNamespace(containerId, namespace);
    const started = await network.up({
      containerId,
      containerName: `build-${containerId.slice(0, 12)}`,
      hostname: 'buildkitsandbox',
      networks: [{ kind: 'bridge', networkId: bridge.id, request: { aliases: [], ipv4Address: '', mac: '' } }],
      settings: {},
      exposedPorts: [],
      filtersPackets: false,
    });
    return { ...started, [Symbol.asyncDispose]: close };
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
