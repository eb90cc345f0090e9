import type { Int64, Labels, Sparse } from './common.ts';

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

export type NetworkMember = Sparse<
  Record<'Name' | 'EndpointID' | 'MacAddress' | 'IPv4Address' | 'IPv6Address', string>
>;
export type SubnetStatus = Sparse<{ IPsInUse: Int64; DynamicIPsAvailable: Int64 }>;
export type NetworkTask = Sparse<{ Name: string; EndpointID: string; EndpointIP: string; Info: Labels }>;
export type NetworkService = Sparse<{ VIP: string; Ports: string[]; LocalLBIndex: number; Tasks: NetworkTask[] }>;

export type Network = NetworkCreate &
  Sparse<{
    Id: string;
    Created: string;
    Containers: Record<string, NetworkMember>;
    Peers: { Name: string; IP: string }[];
    Services: Record<string, NetworkService>;
    Status: { IPAM: { Subnets: Record<string, SubnetStatus> } };
    /** Skein's own. */
    Encryption: { Protocol: string; Cipher: string; KeySince: string };
  }>;

export type EndpointAddresses = Sparse<
  Record<'EndpointID' | 'MacAddress' | 'IPAddress' | 'Gateway' | 'GlobalIPv6Address' | 'IPv6Gateway', string> &
    Record<'IPPrefixLen' | 'GlobalIPv6PrefixLen', number>
>;

/** A container's place in one network. */
export type EndpointSettings = Sparse<
  EndpointAddresses & {
    IPAMConfig: { IPv4Address: string; IPv6Address: string; LinkLocalIPs: string[] };
    Links: string[];
    Aliases: string[];
    DriverOpts: Labels;
    GwPriority: number;
    NetworkID: string;
    DNSNames: string[];
  }
>;
