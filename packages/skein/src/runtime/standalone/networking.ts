/** Translates a standalone container's networks for `net/sandbox/`, and requests places on overlay networks from a manager. */
import { readFileSync } from 'node:fs';
import { errorText, type Logger, SkeinError } from '../../base/index.ts';
import { type ContainerNetwork, presumedStack } from '../../net/sandbox/index.ts';
import type { ContainerNetworkSpec, NetworkPlace, StartNetwork } from '../../net/sandbox/types.ts';
import { mayFilterPackets } from '../container/index.ts';
import type { ContainerInspect, ContainerRuntime } from '../container/types.ts';
import type { NetworkRecord, StandaloneRecord } from './record.ts';
import type { NetworkAttacher, StandaloneNetworking } from './types.ts';

/** Attempts to release an attachment. If all fail, the manager's own cleanup releases it. */
const detachAttempts = { count: 20, pauseMs: 3_000 } as const;

export interface NetworkingParts {
  readonly runtime: ContainerRuntime;
  readonly network: ContainerNetwork;
  readonly attacher: NetworkAttacher;
  readonly logger: Logger;
  readonly all: () => readonly StandaloneRecord[];
  readonly save: (record: StandaloneRecord) => void;
}

export class Networking {
  readonly #parts: NetworkingParts;

  constructor(parts: NetworkingParts) {
    this.#parts = parts;
  }

  /** Creates the container's network before it starts, or updates it after a change. */
  async up(record: StandaloneRecord, container: ContainerInspect): Promise<StartNetwork> {
    const { network } = this.#parts;
    const { containerId, name: containerName, hostname, mode } = record;
    const settings = container.given.hostConfig;
    if (mode.kind === 'host') return network.hostNetwork(settings);
    if (mode.kind === 'container') {
      const shared = await this.#shared(mode.of);
      if (mayFilterPackets(settings)) await network.allowFiltering(shared.networkNamespace);
      return shared;
    }
    const networks: NetworkPlace[] = [];
    for (const each of record.networks) networks.push(await this.#place(record, each));
    const Links = [...(settings.Links ?? []), ...record.networks.flatMap(({ request }) => request.links ?? [])];
    const start = await network.up({
      ...{ containerId, containerName, hostname, networks, settings: { ...settings, Links } },
      stack: record.project ?? presumedStack(containerName, container.Config.Labels),
      siblings: this.#siblingsOf(record),
      domain: container.Config.Domainname as string | undefined,
      exposedPorts: Object.keys((container.Config.ExposedPorts as object | undefined) ?? {}),
      filtersPackets: mayFilterPackets(settings),
    });
    await network.openPorts(containerId);
    return start;
  }

  /** Removes the container's network and releases its places. */
  async down(record: StandaloneRecord): Promise<void> {
    await this.#parts.network.down(record.containerId);
    for (const network of record.networks) this.release(network);
    this.#parts.save(record);
  }

  /** Releases the container's place on an overlay network. */
  release(network: NetworkRecord): void {
    const { attachment } = network;
    network.attachment = undefined;
    if (attachment) this.releaseAttachment(attachment.id);
  }

  /** Runs in the background: no container waits for it. */
  releaseAttachment(attachmentId: string): void {
    void this.#detach(attachmentId);
  }

  view({ containerId, mode, networks }: StandaloneRecord): StandaloneNetworking {
    const endpoints = this.#parts.network.endpoints(containerId);
    return {
      mode: mode.kind === 'container' ? `container:${mode.of}` : mode.kind,
      ports: this.#parts.network.bindings(containerId),
      endpoints: networks.map(({ networkId, networkName, target, request }) => ({
        networkName: networkName || target,
        networkId,
        requested: request,
        endpoint: endpoints.find((endpoint) => endpoint.networkId === networkId),
      })),
    };
  }

  /** Compose creates all containers before it starts one. Those that have never run know an overlay only by `target`. */
  #siblingsOf(record: StandaloneRecord): ContainerNetworkSpec['siblings'] {
    const siblings = this.#parts
      .all()
      .filter((each) => each !== record && each.project && each.project === record.project);
    return siblings.flatMap(({ name, networks }) =>
      networks.flatMap(({ target, networkId, request: { aliases } }) => {
        const own = record.networks.find((each) => [each.networkId, each.networkName].includes(networkId || target));
        return own ? { networkId: own.networkId, name, aliases } : [];
      }),
    );
  }

  async #shared(otherId: string): Promise<StartNetwork> {
    const other = await this.#parts.runtime.inspect(otherId);
    if (!other.State.Running) {
      throw new SkeinError('Conflict', `cannot join network of a non running container: ${otherId}`);
    }
    const [hosts, resolvConf] = [other.HostsPath, other.ResolvConfPath].map((path) => readFileSync(path, 'utf8'));
    return { networkNamespace: other.given.networkNamespace, hosts: hosts ?? '', resolvConf: resolvConf ?? '' };
  }

  async #place(record: StandaloneRecord, wanted: NetworkRecord): Promise<NetworkPlace> {
    const { network, attacher, save } = this.#parts;
    const { target, request } = wanted;
    const bridge = network.findNodeNetwork(wanted.networkId) ?? network.findNodeNetwork(target);
    if (bridge) {
      Object.assign(wanted, { networkId: bridge.id, networkName: bridge.name });
      save(record);
      return { kind: 'bridge', networkId: bridge.id, request };
    }
    const { ipv4Address, ipv6Address = '', aliases, mac, options, gatewayPriority, linkLocalAddresses } = request;
    const given =
      wanted.attachment ??
      (await attacher.attach({
        target,
        containerId: record.containerId,
        addresses: [ipv4Address, ipv6Address].filter((address) => address !== ''),
        aliases,
      }));
    if ('definition' in given) {
      // The manager holds no address for the container, so only the network's settings are needed.
      this.releaseAttachment(given.id);
      const { networkId, definition } = given;
      Object.assign(wanted, { networkId, networkName: definition.name });
      save(record);
      return { kind: 'bridge', networkId, request, definition };
    }
    wanted.attachment = given;
    const { id, name } = given.network;
    Object.assign(wanted, { networkId: id, networkName: name });
    save(record);
    return {
      kind: 'overlay',
      ...wanted.attachment,
      aliases,
      options,
      gatewayPriority,
      linkLocalAddresses,
      ...(mac && { mac }),
    };
  }

  async #detach(attachmentId: string): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      try {
        await this.#parts.attacher.detach(attachmentId);
        return;
      } catch (error) {
        // An earlier daemon released it, but did not get the answer.
        if (error instanceof SkeinError && error.code === 'NotFound') return;
        if (attempt < detachAttempts.count) {
          await new Promise((resolve) => setTimeout(resolve, detachAttempts.pauseMs).unref());
          continue;
        }
        this.#parts.logger.warn({ attachmentId, error: errorText(error) }, 'could not release a network attachment');
        return;
      }
    }
  }
}
