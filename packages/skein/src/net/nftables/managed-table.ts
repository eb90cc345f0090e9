import { isDeepStrictEqual } from 'node:util';
import {
  type NetworkNamespace,
  Nftables,
  NftablesError,
  type NftCommand,
  type NftFamily,
  type NftObject,
} from '@skein/netlink';
import { fingerprint } from './fingerprint.ts';
import { Ruleset, raiseSuspicion } from './ruleset.ts';

/** How to build a table from its owner's description. */
export interface TableShape<Content> {
  readonly table: { readonly family: NftFamily; readonly name: string };
  /** The table's objects, written as the kernel lists them. */
  objects(content: Content): readonly NftObject[];
  /** @returns the steps from one content to another, or undefined to replace the table. Default: always replace it. */
  difference?(before: Content, after: Content): NftCommand[] | undefined;
}

/**
 * One of Skein's nft tables in one namespace. It keeps no libnftables context open, because each takes more than half a
 * megabyte, and every container's namespace has a table.
 */
export class ManagedTable<Content> implements Disposable {
  readonly #namespace: NetworkNamespace;
  readonly #shape: TableShape<Content>;
  readonly #rules: Ruleset;
  #desired: Content | undefined;
  /** The last content that was applied successfully. */
  #applied: Content | undefined;

  private constructor(namespace: NetworkNamespace, shape: TableShape<Content>) {
    this.#namespace = namespace;
    this.#shape = shape;
    this.#rules = new Ruleset(namespace);
  }

  /** Changes nothing yet. The namespace must stay open until the table is disposed. */
  static open<Content>(namespace: NetworkNamespace, shape: TableShape<Content>): ManagedTable<Content> {
    return new ManagedTable(namespace, shape);
  }

  /** @returns whether the kernel has the table, whoever made it. */
  exists(): boolean {
    return this.#rules.hasTable(this.#shape.table);
  }

  /** @returns the table's objects in the kernel, whoever made them. */
  read(): NftObject[] {
    return this.exists() ? this.#nft((nft) => nft.list(this.#shape.table)) : [];
  }

  /** Applies the content in one transaction. Does nothing if the table is correct. `repair` retries after a failure. */
  apply(content: Content): void {
    this.#desired = content;
    try {
      this.#rules.watch();
      this.#change(content);
    } catch (error) {
      raiseSuspicion();
      throw error;
    }
  }

  /** Restores the table if another program changed it. @returns whether it did. */
  repair(): boolean {
    const wanted = this.#desired;
    if (wanted === undefined) return false;
    this.#rules.watch();
    return !(this.#applied === wanted && this.#rules.isVerified) && this.#replaceUnlessEqual(wanted);
  }

  /** Removes the table. Does nothing if it does not exist. */
  remove(): void {
    this.#desired = undefined;
    this.#applied = undefined;
    this.#transact((nft) => nft.deleteTable(this.#shape.table));
  }

  /** Stops maintaining the table, which stays in the kernel. */
  [Symbol.dispose](): void {
    this.#rules[Symbol.dispose]();
  }

  #change(content: Content): void {
    const commands = this.#applied && this.#difference(this.#applied, content);
    if (commands === undefined) {
      this.#replaceUnlessEqual(content);
      return;
    }
    try {
      if (commands.length > 0) this.#transact((nft) => nft.change(commands));
      this.#applied = content;
    } catch (error) {
      // Another program removed objects that the steps refer to.
      if (!(error instanceof NftablesError)) throw error;
      this.#replace(content);
    }
  }

  /** @returns the steps to the new content, or undefined if the table must be read or replaced. */
  #difference(applied: Content, content: Content): NftCommand[] | undefined {
    if (this.#shape.difference !== undefined) return this.#shape.difference(applied, content);
    return isDeepStrictEqual(applied, content) && this.#rules.isVerified ? [] : undefined;
  }

  /** @returns whether the table was different. */
  #replaceUnlessEqual(content: Content): boolean {
    // Read the generation first, so that the next check notices changes made during this one.
    const generation = this.#rules.generation();
    if (fingerprint(this.read()) !== fingerprint(this.#shape.objects(content))) {
      this.#replace(content);
      return true;
    }
    this.#applied = content;
    this.#rules.verify(generation);
    return false;
  }

  #replace(content: Content): void {
    this.#rules.verify(this.#transact((nft) => nft.replaceTable(this.#shape.table, this.#shape.objects(content))));
    this.#applied = content;
  }

  #transact(transaction: (nft: Nftables) => unknown): number | undefined {
    return this.#rules.transact(() => this.#nft(transaction));
  }

  #nft<Result>(action: (nft: Nftables) => Result): Result {
    using nft = Nftables.open(this.#namespace);
    return action(nft);
  }
}
