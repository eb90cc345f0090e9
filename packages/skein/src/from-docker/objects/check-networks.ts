/** Lets Skein's own code create dockerd's local networks in a copy of the host's network. */
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { rejectUnsupportedFields } from '../../api/compatibility/reject.ts';
import {
  checkConfigReferences,
  checkSubnets,
  isNodeDriver,
  networkCreateBody,
  nodeNetworkConfig,
  withIpv6,
} from '../../api/convert/node-network.ts';
import { decodeBody } from '../../api/schema.ts';
import { EventBus, newHexId, SkeinError, silentLogger } from '../../base/index.ts';
import { NodeNetworks } from '../../net/local/index.ts';
import { type Finding, objectRefusals } from '../findings.ts';
import { removableBridges } from '../host/leftovers.ts';
import { copyOfHostNetwork } from '../host/network-copy.ts';
import type { Network } from './inventory.ts';
import { bridgeNames, networkRequest, userNetworks } from './networks.ts';

/** @param present the networks that Skein has already. Those of the same name are used as they are. */
export async function checkNetworks(networks: readonly Network[], present: readonly Network[]): Promise<Finding[]> {
  const wanted = userNetworks(networks).filter(
    ({ Name, ConfigOnly }) => ConfigOnly || !present.some((each) => each.Name === Name),
  );
  if (wanted.length === 0) return [];
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-networks-'));
  using host = copyOfHostNetwork(removableBridges(bridgeNames(networks)));
  using trial = new NodeNetworks({
    host,
    // The copy forwards no packets.
    hostFirewall: { forward: () => {}, release: () => {} },
    stateDirectory: join(directory.path, 'networks'),
    defaultId: newHexId(),
    events: new EventBus(),
    logger: silentLogger(),
  });
  const findings: Finding[] = [];
  for (const network of wanted)
    findings.push(...(await objectRefusals(`network ${network.Name}`, () => create(trial, network))));
  return findings;
}

function create(trial: NodeNetworks, network: Network): void {
  const request = networkRequest(network);
  rejectUnsupportedFields('network create', request);
  const body = withIpv6(decodeBody(networkCreateBody, request, 'NetworkCreateRequest'));
  const { Name: name, Driver: driver, Internal: internal, Attachable: attachable } = body;
  if (body.EnableIPv4 === false && !body.ConfigOnly)
    throw new SkeinError('Unimplemented', 'Skein does not support --ipv4=false');
  checkSubnets(body);
  checkConfigReferences(body);
  const config = nodeNetworkConfig(body);
  if (body.ConfigOnly) trial.configs.create(name, config);
  else if (!isNodeDriver(driver)) throw new SkeinError('Unimplemented', `Skein has no driver ${driver}`);
  else
    trial.create({ ...config, name, driver, internal, attachable, configFrom: body.ConfigFrom?.Network || undefined });
}
