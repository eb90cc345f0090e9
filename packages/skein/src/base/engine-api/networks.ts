import type { Labels, Sparse } from './common.ts';

export type IpamConfig = Sparse<{ Subnet: string; IPRange: string; Gateway: string; AuxiliaryAddresses: Labels }>;

export type NetworkCreate = Sparse<{
  Name: string;
  Driver: string;
  Scope: string;
  EnableIPv4: boolean;
  EnableIPv6: boolean;
  IPAM: { Driver: string; Options: Labels; Config: IpamConfig[] };
  Internal: boolean;
  Attachable: boolean;
  Ingress: boolean;
  ConfigOnly: boolean;
  ConfigFrom: { Network: string };
  CheckDuplicate: boolean;
  Options: Labels;
  Labels: Labels;
}>;

export type Network = NetworkCreate & Sparse<{ Id: string; Created: string }>;

/** A container's place in one network. */
export type EndpointSettings = Sparse<{
  IPAMConfig: { IPv4Address: string; IPv6Address: string; LinkLocalIPs: string[] };
  Links: string[];
  Aliases: string[];
  DriverOpts: Labels;
  GwPriority: number;
  MacAddress: string;
  NetworkID: string;
  IPAddress: string;
}>;
