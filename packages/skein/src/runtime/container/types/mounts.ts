/** Mounts as the Engine API describes them. */

/** The Engine API's `Mount`. */
export interface MountSpec {
  Type: 'bind' | 'image' | 'tmpfs' | 'volume';
  Source?: string;
  Target: string;
  ReadOnly?: boolean;
  Consistency?: string;
  BindOptions?: BindOptions;
  VolumeOptions?: VolumeOptions;
  TmpfsOptions?: TmpfsOptions;
  /** Subpath: path in the image to mount instead of its root. */
  ImageOptions?: { Subpath?: string };
}

export interface BindOptions {
  /** `rprivate` by default. */
  Propagation?: string;
  /** Leaves out the mounts below the source. */
  NonRecursive?: boolean;
  /** Creates a missing source as a directory. */
  CreateMountpoint?: boolean;
  /** Leaves the mounts below a read-only mount writable. */
  ReadOnlyNonRecursive?: boolean;
  /** Fails if the mounts below cannot be made read-only. */
  ReadOnlyForceRecursive?: boolean;
}

export interface VolumeOptions {
  /** Does not copy the image's files into an empty volume. */
  NoCopy?: boolean;
  /** For a volume that does not exist yet, like DriverConfig. */
  Labels?: Record<string, string>;
  DriverConfig?: { Name?: string; Options?: Record<string, string> };
  /** Path in the volume to mount instead of its root. */
  Subpath?: string;
}

export interface TmpfsOptions {
  /** 0 means no limit. */
  SizeBytes?: number;
  Mode?: number;
  /** `['noexec']` or `['uid', '1000']`. */
  Options?: string[][];
}
