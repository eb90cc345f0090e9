/**
 * From format 1 (commit 1eadc96) to format 2. Paths and shapes of both are spelled out here, so that later formats cannot
 * change this step. Commit 6ed207d opened format 1 without converting it, so a data root may have records of both formats.
 * Those of format 2 are newer, and stay.
 */
import { existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { Prefix } from '@skein/netlink';
import type { Conversion, FileChange } from '../../convert.ts';
import { namesIn } from '../../reader.ts';
import { requireRecords } from './completeness.ts';
import { downgradeBarrier } from './downgrade-barrier.ts';
import { nameNamespaces, namespacePath } from './namespaces.ts';
import {
  type ContainerRecord,
  readNetworkRecords,
  readSource,
  runsInOwnNamespace,
  type Source,
  taskIdOf,
} from './records.ts';
import { sandboxRecord } from './sandbox.ts';
import { readTasks } from './tasks.ts';

const put = (path: string, record: object): FileChange => ({ path, content: JSON.stringify(record) });
const remove = (path: string): FileChange => ({ path, content: null });

export const fromFormat1: Conversion = {
  from: 1,

  detect({ dataRoot }) {
    const { bridges, gateways, overlays, standalone } = readNetworkRecords(dataRoot);
    return (
      bridges.size > 0 ||
      gateways.values().some(({ turnedForwardingOn }) => turnedForwardingOn !== undefined) ||
      overlays.values().some(({ sandboxId }) => sandboxId !== undefined) ||
      standalone.values().some(({ up }) => up !== undefined)
    );
  },

  plan(context) {
    const source = readSource(context);
    if (!context.givesUp) requireRecords(source);
    const bridges = bridgesToKeep(source);
    return [
      // First, so that the old daemon never opens half-converted data.
      downgradeBarrier,
      ...bridgeChanges(source, bridges),
      ...overlayChanges(source),
      ...standaloneChanges(source),
      ...sandboxChanges(source, bridges),
      ...containerChanges(source),
      ...volumeChanges(source),
    ];
  },

  prepare: nameNamespaces,
};

/** Commit 6ed207d did not see the bridge networks, so their names and subnets may be in use again. @returns IDs. */
function bridgesToKeep({ bridges, laterNetworks, logger }: Source): Set<string> {
  const kept = new Set<string>();
  for (const [id, { name, subnet, bridge }] of bridges) {
    const rival = laterNetworks
      .values()
      .find((other) => other.name === name || Prefix.parse(other.subnet).overlaps(Prefix.parse(subnet)));
    if (rival === undefined) kept.add(id);
    else logger.warn({ network: name, link: bridge, by: rival.name }, 'a replaced network stays only in the backup');
  }
  return kept;
}

function* bridgeChanges({ bridges, gateways }: Source, kept: ReadonlySet<string>): Iterable<FileChange> {
  for (const [id, { bridge: link, ...network }] of bridges) {
    if (kept.has(id)) yield put(`network/bridges/${id}.json`, { ...network, driver: 'bridge', link });
    yield remove(`local/networks/${id}.json`);
  }
  for (const [id, { turnedForwardingOn, ...gateway }] of gateways)
    if (turnedForwardingOn !== undefined) yield put(`network/gateway/${id}.json`, gateway);
}

function* overlayChanges({ overlays, execRoot }: Source): Iterable<FileChange> {
  for (const [id, { sandboxId, spec, ...record }] of overlays) {
    if (sandboxId === undefined) continue;
    const path = `network/sandboxes/${id}.json`;
    // Format 1 had a record for every namespace. The overlay driver would remove an empty one with all of its links.
    if (spec.endpoints.length === 0 && !spec.gateway) yield remove(path);
    else yield put(path, { ...record, spec: { ...spec, networkNamespace: namespacePath(execRoot, id) } });
  }
}

function* standaloneChanges({ standalone, overlays }: Source): Iterable<FileChange> {
  for (const [id, { up, ports: _ports, gatewayPosition: _gateway, ...record }] of standalone) {
    if (up === undefined) continue;
    // Commit 6ed207d released the attachments when it dropped the overlay record.
    const isAttached = overlays.get(id)?.sandboxId !== undefined;
    const networks = record.networks.map(({ live, position: _position, ...network }) => {
      if (live?.kind !== 'overlay' || !isAttached) return network;
      const { kind: _kind, attachmentId, ...place } = live;
      return { ...network, attachment: { id: attachmentId, ...place } };
    });
    yield put(`local/containers/${id}.json`, { ...record, networks });
  }
}

function* sandboxChanges(source: Source, bridges: ReadonlySet<string>): Iterable<FileChange> {
  const tasks = readTasks(source.dataRoot);
  for (const [id, container] of source.containers) {
    const path = `sandbox/${id}.json`;
    if (!hasSandbox(container, source) || existsSync(join(source.dataRoot, path))) continue;
    const records = { container, overlay: source.overlays.get(id), standalone: source.standalone.get(id) };
    yield put(path, sandboxRecord({ ...records, task: tasks.get(taskIdOf(container)) }, bridges));
  }
}

const hasSandbox = (container: ContainerRecord, source: Source): boolean =>
  source.overlays.has(container.id) || runsInOwnNamespace(container, source);

function* containerChanges(source: Source): Iterable<FileChange> {
  // By path, for the containers that use another one's namespace.
  const owners = source.containers.values().filter((each) => each.networkNamespace !== '' && hasSandbox(each, source));
  const renamed = new Map(
    owners.map(({ id, networkNamespace }) => [networkNamespace, namespacePath(source.execRoot, id)]),
  );
  for (const [id, container] of source.containers) {
    // Format 1 stored the runtime as the client named it, and always used runc.
    const { Runtime = '' } = container.hostConfig;
    yield put(`containers/${id}/config.json`, {
      ...container,
      networkNamespace: renamed.get(container.networkNamespace) ?? container.networkNamespace,
      hostConfig: {
        ...container.hostConfig,
        Runtime: ['', 'io.containerd.runc.v2'].includes(Runtime) ? 'runc' : Runtime,
      },
    });
  }
}

/** In format 1, only `docker volume create` wrote a record. A volume that a mount created had none. */
function* volumeChanges({ dataRoot, containers }: Source): Iterable<FileChange> {
  const anonymous = new Set(containers.values().flatMap(({ anonymousVolumes }) => anonymousVolumes));
  for (const name of namesIn(join(dataRoot, 'volumes'))) {
    const path = `volumes/${name}/volume.json`;
    const data = join(dataRoot, 'volumes', name, '_data');
    if (!existsSync(data) || existsSync(join(dataRoot, path))) continue;
    const Labels = anonymous.has(name) ? { 'com.docker.volume.anonymous': '' } : null;
    yield put(path, { CreatedAt: statSync(data).birthtime.toISOString(), Labels, Options: null });
  }
}
