import type { Int64, Labels, Sparse } from './common.ts';

export type VolumeCreate = Sparse<{ Name: string; Driver: string; DriverOpts: Labels; Labels: Labels }>;

export type Volume = Sparse<{
  Name: string;
  Driver: string;
  Mountpoint: string;
  Scope: string;
  CreatedAt: string;
  Status: Labels;
  Labels: Labels;
  Options: Labels;
  UsageData: { Size: Int64; RefCount: number };
}>;
