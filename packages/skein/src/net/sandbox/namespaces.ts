/** The network namespaces of this host's containers. Their names are derived from the containers' IDs. */
import { createHash } from 'node:crypto';
import type { NetworkNamespace } from '@skein/netlink';
import { errorText, type Logger } from '../../base/index.ts';
import { NamespaceDirectory } from '../links/index.ts';

/** Docker names these files after the first 12 characters of the SandboxID (libnetwork osl). */
const nameLength = 12;

export class ContainerNamespaces {
  readonly #directory: NamespaceDirectory;

  constructor(directory: string) {
    this.#directory = new NamespaceDirectory(directory, (name) => /^[0-9a-f]{12}$/.test(name));
  }

  /** @returns the namespace's file. */
  path(containerId: string): string {
    return this.#directory.path(containerNamespaceName(containerId));
  }

  /** Opens the namespace, and creates it if necessary. The caller disposes of it. @param from as for `NamespaceDirectory`. */
  ensure(containerId: string, from?: string): NetworkNamespace {
    return this.#directory.ensure(containerNamespaceName(containerId), from);
  }

  /** Removes the namespace and its links, if it exists. */
  delete(containerId: string): void {
    this.#directory.delete(containerNamespaceName(containerId));
  }

  /** Removes the namespaces of all other containers. Those that cannot be removed are logged: the next daemon tries again. */
  retain(containerIds: Iterable<string>, logger: Logger): void {
    const kept = new Set([...containerIds].map(containerNamespaceName));
    for (const namespace of this.#directory.list().filter((name) => !kept.has(name))) {
      try {
        this.#directory.delete(namespace);
      } catch (error) {
        logger.error({ namespace, error: errorText(error) }, "cannot remove an ended container's namespace");
      }
    }
  }
}

/** @returns Docker's SandboxID: 64 hex digits, always the same for a container. */
export function sandboxIdOf(containerId: string): string {
  return createHash('sha256').update(`skein sandbox of container ${containerId}`).digest('hex');
}

export const containerNamespaceName = (containerId: string): string => sandboxIdOf(containerId).slice(0, nameLength);
