/** The configuration that the nodes of the proxy get, computed once for all of them. */
import { createHash } from 'node:crypto';
import { create } from '@bufbuild/protobuf';
import { proxyName } from '../../../../base/labels/index.ts';
import { type ProxyConfig, ProxyConfigSchema } from '../../../../base/swarmkit/gen/dispatcher_pb.js';
import type { ReadTransaction, Store, StoreEvent } from '../../../store/index.ts';
import { isOnNode } from '../../model/tasks.ts';
import { changesTasks, dialedPort } from './ports.ts';
import { findProxy, isProxyTask } from './proxy.ts';
import { isRecordEvent, recordOf, thumbprintOf } from './records.ts';
import { issuedIn } from './schedule.ts';
import { claimsOf, namesOf } from './sites.ts';

export function proxyConfigOf(tx: ReadTransaction): ProxyConfig {
  const claims = claimsOf(tx).filter(({ holder }) => holder === undefined);
  const networkId = tx.findByName('network', proxyName)?.id;
  const routes = claims.map((claim) => {
    const { name, path, service, site } = claim;
    // A site with a problem keeps its route, or a shorter path would get its requests. Without an address, they fail.
    const virtualIp = site.problem ? undefined : service.endpoint?.virtualIps.find((ip) => ip.networkId === networkId);
    const address = virtualIp?.addr.split('/')[0] ?? '';
    return { name, path, port: dialedPort(tx, claim), serviceId: service.id, address };
  });
  const snippets = claims.flatMap(({ service, site }) => (site.snippet ? [[service.id, site.snippet]] : []));
  const certificates = [...namesOf(claims)].flatMap(([name, own]) => {
    const certificate = own ?? issuedIn(recordOf(tx, name));
    return certificate ? [[name, certificate.pem]] : [];
  });
  const content = {
    routes,
    snippets: Object.fromEntries(snippets),
    certificates: Object.fromEntries(certificates),
    thumbprint: thumbprintOf(tx),
  };
  const version = createHash('sha256').update(JSON.stringify(content)).digest('hex').slice(0, 16);
  return create(ProxyConfigSchema, { ...content, version });
}

export class ProxyFeed {
  readonly #store: Pick<Store, 'view'>;
  #config: ProxyConfig | undefined;

  constructor(store: Pick<Store, 'view'>) {
    this.#store = store;
    this.#read();
  }

  /** Takes note of a commit. @returns whether the configuration has changed, which wakes the stream of every node. */
  notice(events: readonly StoreEvent[]): boolean {
    const matters = (event: StoreEvent) => event.table === 'service' || isRecordEvent(event) || changesTasks(event);
    return events.some(matters) && this.#read();
  }

  /** @returns the same object as long as nothing changes. Only a node with a task of the proxy gets the keys. */
  of(nodeId: string): ProxyConfig | undefined {
    const isNeeded = (tx: ReadTransaction) =>
      tx.tasksByNode(nodeId).some((task) => isProxyTask(task) && isOnNode(task));
    return this.#config && this.#store.view(isNeeded) ? this.#config : undefined;
  }

  #read(): boolean {
    const config = this.#store.view((tx) => findProxy(tx) && proxyConfigOf(tx));
    if (config?.version === this.#config?.version) return false;
    this.#config = config;
    return true;
  }
}
