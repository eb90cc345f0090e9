import type { Readable } from 'node:stream';
import type { RegistryAuth } from '../container/types.ts';
import type { BuildResults } from './results.ts';

/** What `POST /build` asks for (API: ImageBuild). Zero and '' mean the default. */
export interface BuildRequest {
  /** Names of the new image. */
  readonly tags: readonly string[];
  /** Path in the context. */
  readonly dockerfile: string;
  readonly target: string;
  readonly platform: string;
  /** null: the client has no value for the argument. */
  readonly buildArguments: Readonly<Record<string, string | null>>;
  readonly labels: Readonly<Record<string, string>>;
  readonly useCache: boolean;
  /** Looks for newer images in the registries, although this host has some with these names. */
  readonly pull: boolean;
  readonly squash: boolean;
  /** `default`, `none`, `host`, `container:ID`, or the name of a bridge. */
  readonly network: string;
  /** `name:address`. */
  readonly extraHosts: readonly string[];
  readonly cgroupParent: string;
  /** Bytes. */
  readonly memory: number;
  readonly memorySwap: number;
  readonly shmSize: number;
  readonly cpuShares: number;
  readonly cpuPeriod: number;
  readonly cpuQuota: number;
  readonly cpusetCpus: string;
  readonly cpusetMems: string;
  readonly ulimits: readonly { readonly Name: string; readonly Soft: number; readonly Hard: number }[];
  /** Credentials by registry. */
  readonly credentials: Readonly<Record<string, RegistryAuth>>;
}

/** A line of Docker's output, or the ID of the new image. */
export type BuildOutput = { readonly stream: string } | { readonly aux: { readonly ID: string } };

export interface Builder {
  /** Of both builders. */
  readonly results: Pick<BuildResults, 'find' | 'note' | 'forget'>;
  /**
   * @param context tar archive, compressed or not. @yields Docker's lines.
   * @throws SkeinError Unimplemented if buildah is missing, and the failure of a step in Docker's words.
   */
  build(context: Readable, request: BuildRequest, signal: AbortSignal): AsyncIterable<BuildOutput>;
  /** Removes the cache, unless a build is running. @returns the number of freed bytes. */
  prune(keep?: KeptCache): Promise<number>;
  /** @returns the bytes of the cache. */
  size(): Promise<number>;
}

/** The part of the cache that a prune keeps. */
export interface KeptCache {
  /** Builds from this time on, in milliseconds since the epoch. */
  readonly since?: number | undefined;
  /** The newest builds that fit. */
  readonly bytes?: number | undefined;
}
