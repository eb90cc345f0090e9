/** Folders of namespace files. */
import { existsSync, mkdirSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { NetworkNamespace, writeSysctl } from '@skein/netlink';
import { ignoring } from '../../base/errors.ts';

/** Applies to interfaces created later. `lo` keeps ::1, which /etc/hosts refers to. */
const ipv6Switch = 'net.ipv6.conf.default.disable_ipv6';

export class NamespaceDirectory {
  readonly #directory: string;
  readonly #isOurs: (name: string) => boolean;

  /** @param isOurs selects this owner's files by name, because several owners may share the folder. */
  constructor(directory: string, isOurs: (name: string) => boolean) {
    mkdirSync(directory, { recursive: true });
    this.#directory = directory;
    this.#isOurs = isOurs;
  }

  path(name: string): string {
    return join(this.#directory, name);
  }

  has(name: string): boolean {
    return NetworkNamespace.exists(this.path(name));
  }

  /** Opens an existing namespace. The caller disposes of it. */
  open(name: string): NetworkNamespace {
    return NetworkNamespace.open(this.path(name));
  }

  /**
   * Opens the namespace, or creates it with `lo` up. Interfaces have no IPv6 until they get an IPv6 address, which avoids
   * link-local traffic on every veth. The caller disposes of the namespace.
   * @param from the path of another program's namespace, which is taken instead of a new one.
   */
  ensure(name: string, from?: string): NetworkNamespace {
    if (this.has(name)) return this.open(name);
    const namespace = NetworkNamespace.create(this.path(name), { loopback: true, from });
    // ENOENT: the kernel has no IPv6.
    ignoring(['ENOENT'], () => writeSysctl(namespace, ipv6Switch, 1));
    return namespace;
  }

  /** Removes the namespace and every link in it. Does nothing if it does not exist. */
  delete(name: string): void {
    NetworkNamespace.delete(this.path(name));
  }

  /** @returns the names of all files of this owner. */
  list(): string[] {
    if (!existsSync(this.#directory)) return [];
    return readdirSync(this.#directory).filter(this.#isOurs);
  }
}
