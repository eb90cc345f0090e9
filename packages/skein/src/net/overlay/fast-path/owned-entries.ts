import type { BpfEntry, BpfMap } from '@skein/netlink';

/** One owner's entries in a map that several owners may share: one entry per address, under keys that only it writes. */
export class OwnedEntries<Item extends { readonly address: string }> {
  readonly #map: BpfMap;
  readonly #encode: (item: Item) => BpfEntry;
  /** Address → entry and its content. `text` is undefined while the content is uncertain. BOUNDED by the items. */
  readonly #written = new Map<string, { readonly text: string | undefined; readonly entry: BpfEntry }>();

  constructor(map: BpfMap, encode: (item: Item) => BpfEntry) {
    this.#map = map;
    this.#encode = encode;
  }

  /** Writes all items again and removes the owner's other entries, whatever happened to the map. */
  reconcile(items: readonly Item[]): void {
    this.#replace([...this.#written.keys()], items, true);
  }

  /** Replaces the entries of these addresses. Correct entries are not touched. */
  change(addresses: Iterable<string>, items: readonly Item[]): void {
    this.#replace(addresses, items, false);
  }

  /** @returns the addresses whose entries are missing or have another value. */
  wrong(): string[] {
    const isWrong = ([, { text, entry }]: [string, { text: string | undefined; entry: BpfEntry }]): boolean => {
      const actual = this.#map.get(entry[0]);
      return text !== undefined && (actual === undefined || !Buffer.from(entry[1]).equals(actual));
    };
    return [...this.#written].filter(isWrong).map(([address]) => address);
  }

  /** Deletes outdated entries, then writes the missing ones in one call. */
  #replace(addresses: Iterable<string>, items: readonly Item[], writesAll: boolean): void {
    const wanted = new Map(items.map((item) => [item.address, { item, text: Object.values(item).join(' ') }]));
    for (const address of addresses) {
      const known = this.#written.get(address);
      if (known === undefined || (known.text !== undefined && known.text === wanted.get(address)?.text)) continue;
      this.#map.delete(known.entry[0]);
      this.#written.delete(address);
    }
    const missing = [...wanted].filter(([address]) => writesAll || !this.#written.has(address));
    const entries = missing.map(([address, { item, text }]) => ({ address, text, entry: this.#encode(item) }));
    // A full map takes only the first of them.
    for (const { address, entry } of entries) this.#written.set(address, { text: undefined, entry });
    this.#map.setAll(entries.map(({ entry }) => entry));
    for (const { address, text, entry } of entries) this.#written.set(address, { text, entry });
  }
}
