/** Fields of the requests that create networks and volumes, and connect containers to networks. */
import { endpointFields, endpointOptions } from './container.ts';
import { type Fields, harmless, rejected, supported, within } from './field.ts';

export const networkCreate: Fields = {
  Name: supported(),
  Driver: supported('--driver', '`overlay`, `bridge`, `macvlan` and `ipvlan`'),
  Scope: supported('--scope', 'overlay networks belong to the swarm; others do with `--scope swarm`'),
  Internal: supported('--internal'),
  Attachable: supported('--attachable'),
  Ingress: supported('--ingress'),
  ConfigOnly: supported('--config-only'),
  'ConfigFrom.Network': supported('--config-from'),
  'IPAM.Driver': supported('--ipam-driver', '`default` only'),
  'IPAM.Config[].Subnet': supported(
    '--subnet',
    'a subnet that overlaps another network, or covers the subnet of a node, is rejected with both named',
  ),
  'IPAM.Config[].IPRange': supported('--ip-range'),
  'IPAM.Config[].Gateway': supported('--gateway'),
  'IPAM.Config[].AuxiliaryAddresses': supported('--aux-address'),
  'IPAM.Options': rejected({ a: 'b' }, 'the default IPAM driver has no options', '--ipam-opt'),
  EnableIPv4: supported(
    '--ipv4',
    '`--ipv4=false` is rejected, because names and published ports need an IPv4 address for each container',
  ),
  EnableIPv6: supported('--ipv6', 'also for overlay networks, where Docker ignores it'),
  Options: supported(
    '--opt',
    'a known option that the driver does not support is rejected: see [networks](../guides/networks.md)',
  ),
  Labels: supported('--label'),
};

export const networkConnect: Fields = {
  Container: supported(),
  ...within('EndpointConfig.', {
    ...endpointFields,
    DriverOpts: supported('--driver-opt', endpointOptions),
    GwPriority: supported('--gw-priority', 'decides [the order of networks](network-options.md#the-order-of-networks)'),
  }),
};
export const networkDisconnect: Fields = {
  Container: supported(),
  Force: harmless('Docker removes endpoints that outlive their container; Skein has none', '--force'),
};

const clusterVolumes = 'cluster volumes need a CSI plugin: use a volume plugin instead';
export const volumeCreate: Fields = {
  Name: supported(),
  Driver: supported('--driver', '`local`, or a [plugin](../guides/plugins.md)'),
  DriverOpts: supported('--opt'),
  Labels: supported('--label'),
  'ClusterVolumeSpec.Group': rejected('group', clusterVolumes),
  'ClusterVolumeSpec.AccessMode.Scope': rejected('single', clusterVolumes),
  'ClusterVolumeSpec.AccessMode.Sharing': rejected('none', clusterVolumes),
  'ClusterVolumeSpec.AccessMode.MountVolume': rejected({}, clusterVolumes),
  'ClusterVolumeSpec.AccessMode.Secrets[].Key': rejected('key', clusterVolumes),
  'ClusterVolumeSpec.AccessMode.Secrets[].Secret': rejected('secret', clusterVolumes),
  'ClusterVolumeSpec.AccessMode.AccessibilityRequirements.Requisite[].Segments': rejected({}, clusterVolumes),
  'ClusterVolumeSpec.AccessMode.AccessibilityRequirements.Preferred[].Segments': rejected({}, clusterVolumes),
  'ClusterVolumeSpec.AccessMode.CapacityRange.RequiredBytes': rejected(1, clusterVolumes),
  'ClusterVolumeSpec.AccessMode.CapacityRange.LimitBytes': rejected(1, clusterVolumes),
  'ClusterVolumeSpec.AccessMode.Availability': rejected('active', clusterVolumes),
};
