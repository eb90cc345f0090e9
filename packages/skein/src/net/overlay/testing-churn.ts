/**
 * A daemon that attaches and detaches containers until the test kills it.
 * Arguments: state directory, namespace directory, host's namespace, VTEP address.
 */
import { NetworkNamespace } from '@skein/netlink';
import { EventBus, silentLogger } from '../../base/index.ts';
import { createOverlayDriver } from './driver.ts';
import { TestGossip, testContainer, testNetwork, withNamespaces } from './testing.ts';

const [stateDirectory = '', namespaceDirectory = '', hostPath = '', vtep = ''] = process.argv.slice(2);
const overlay = createOverlayDriver({
  stateDirectory,
  namespaceDirectory,
  logger: silentLogger(),
  events: new EventBus(),
  hostNamespace: NetworkNamespace.open(hostPath),
});
const driver = withNamespaces(overlay, namespaceDirectory);
const networks = [testNetwork(41), testNetwork(42)];
await driver.joinCluster({
  gossip: new TestGossip().node('churn', vtep).asNetworkDB(),
  vtep,
  dataPathPort: 4789,
});
await driver.setLoadBalancerAddresses(
  new Map(networks.map((network, position) => [network.id, { network, address: `10.77.${41 + position}.250/24` }])),
);
console.log('ready');
for (let number = 0; ; number = (number + 1) % 4) {
  const spec = testContainer(`c${number}`, 3 + number, networks, true);
  await driver.attach(spec);
  if (number % 2 === 1) await driver.detach(spec.containerId);
  if (number === 3) for (const { containerId } of driver.containers()) await driver.detach(containerId);
}
