import type { Int64, Labels, Sparse } from './common.ts';
import type { ContainerConfig } from './containers.ts';

export type ImageSummary = Sparse<{
  Id: string;
  RepoTags: string[];
  RepoDigests: string[];
  Created: number;
  Size: Int64;
  SharedSize: Int64;
  Labels: Labels;
  Containers: number;
}>;

export type Image = Sparse<{
  Id: string;
  RepoTags: string[];
  RepoDigests: string[];
  Config: ContainerConfig;
  Size: Int64;
  RootFS: { Layers: string[] };
}>;
export type ImageLayer = Sparse<{ Id: string; Created: number; CreatedBy: string; Size: Int64; Comment: string }>;
export type ImageDeletion = Sparse<{ Untagged: string; Deleted: string }>;

/** A registry's description of an image. */
export type Distribution = Sparse<{
  Descriptor: { digest: string; mediaType: string; annotations: Labels };
  Platforms: { architecture: string; os: string }[];
}>;

export type RegistryAuth = Sparse<{ username: string; password: string; serveraddress: string; identitytoken: string }>;

/** One line of the answer to a pull, push, load or build. */
export type StreamMessage = Sparse<{
  id: string;
  status: string;
  stream: string;
  progress: string;
  progressDetail: { current: Int64; total: Int64 };
  error: string;
  errorDetail: { code: number; message: string };
  aux: { ID: string };
}>;

/** The image that a deployment has built from some sources. */
export interface BuildResult {
  /** The image's ID. */
  Image: string;
}
