/**
 * nftables through the JSON interface of libnftables. A call blocks for about 0.2 ms, or 7 ms for a thousand elements.
 * So put related changes into one transaction.
 */
import { NetworkNamespace } from '../namespace.ts';
import { RulesetGeneration } from '../netfilter/generation.ts';
import {
  type Context,
  DEBUG_NETLINK,
  type LibNftables,
  libNftables,
  OUTPUT_ECHO,
  OUTPUT_HANDLE,
  OUTPUT_JSON,
  OUTPUT_TERSE,
} from './library.ts';
import { withLowDescriptors } from './low-descriptors.ts';
import { retire } from './retired.ts';
import type { NftChain, NftCommand, NftExpression, NftFamily, NftObject, NftSet, NftTable } from './schema.ts';

/** Errors of the kernel, by their text in the messages of libnftables. */
const knownErrors = [
  ['ENOENT', /No such file or directory/],
  ['EEXIST', /File exists/],
  ['EBUSY', /Device or resource busy/],
  ['EOPNOTSUPP', /Operation not supported/],
  ['EPERM', /Operation not permitted/],
  ['EINVAL', /Invalid argument|syntax error/],
] as const;

/** A transaction failed and changed nothing, or the library is not installed. */
export class NftablesError extends Error {
  override readonly name = 'NftablesError';
  /** The kernel's error code, or 'ERR_NFTABLES' if the message has none. */
  readonly code: string;
  /** The message of libnftables. */
  readonly text: string;

  constructor(text: string, options?: ErrorOptions) {
    super(`nftables: ${sentence(text)}`, options);
    this.text = text;
    this.code = knownErrors.find(([, pattern]) => pattern.test(text))?.[0] ?? 'ERR_NFTABLES';
  }
}

function newContext(library: LibNftables, own: NetworkNamespace): Context {
  try {
    const context = own.run(() => withLowDescriptors(() => library.newContext(0)));
    if (context) return context;
  } catch (cause) {
    own[Symbol.dispose]();
    throw new NftablesError(`cannot open libnftables: ${cause instanceof Error ? cause.message : cause}`, { cause });
  }
  own[Symbol.dispose]();
  throw new NftablesError('cannot open libnftables: out of memory, or no permission');
}

/** Joins the text to one line, and removes the position, which is always internal:0:0-0 for JSON. */
function sentence(text: string): string {
  const lines = text.split('\n').map((line) =>
    line
      .replace(/^internal:0:0-0: /, '')
      .replace(/^Error: /, '')
      .trim(),
  );
  return lines.filter((line) => line !== '').join('; ');
}

export class Nftables implements Disposable {
  readonly #library: LibNftables;
  readonly #namespace: NetworkNamespace;
  #context: Context | undefined;
  #kernel: RulesetGeneration | undefined;

  private constructor(library: LibNftables, namespace: NetworkNamespace, context: Context) {
    this.#library = library;
    this.#namespace = namespace;
    this.#context = context;
  }

  /**
   * Opens a context for `namespace`, by default that of the calling thread. It keeps the namespace alive until
   * disposed.
   * @throws NftablesError if libnftables.so.1 is not installed (Debian: libnftables1).
   */
  static open(namespace?: NetworkNamespace): Nftables {
    const library = loadLibrary();
    const own = NetworkNamespace.open(namespace ? `/proc/self/fd/${namespace.fd}` : '/proc/thread-self/ns/net');
    const context = newContext(library, own);
    library.bufferOutput(context);
    library.bufferError(context);
    return new Nftables(library, own, context);
  }

  /**
   * Runs the commands as one transaction: if one fails, none takes effect. Equivalent to `nft -j -e -a -f FILE`.
   * @returns the new objects with their handles.
   */
  run(commands: readonly NftCommand[]): NftObject[] {
    const output = this.#execute(commands, OUTPUT_JSON | OUTPUT_HANDLE | OUTPUT_ECHO);
    return output.flatMap((item) => {
      const { add, create, insert } = item as { add?: NftObject; create?: NftObject; insert?: NftObject };
      return add ?? create ?? insert ?? [];
    });
  }

  /** Like `run`, without returning the handles. This is faster, because libnftables does not read the ruleset back. */
  change(commands: readonly NftCommand[]): void {
    this.#execute(commands, OUTPUT_JSON);
  }

  /**
   * Runs commands in the language of nft(8), as one transaction, and returns the output as text. Equivalent to `nft -a
   * -f FILE`. A table with `flags owner` disappears with this object or process (Linux 5.12).
   */
  runText(commands: string): string {
    return this.#call(commands, OUTPUT_HANDLE);
  }

  /** @returns the kernel's instructions for the commands, which have no effect. Equivalent to `nft -c --debug=netlink -f FILE`. */
  compile(commands: string): string {
    const context = this.#opened;
    this.#library.setDryRun(context, true);
    this.#library.setDebug(context, DEBUG_NETLINK);
    try {
      return this.runText(commands);
    } finally {
      this.#library.setDebug(context, 0);
      this.#library.setDryRun(context, false);
    }
  }

  /** Lists the tables. Equivalent to `nft list tables`. */
  tables(): NftTable[] {
    // JSON is not safe for tables with one flag: see #hasOneFlag.
    const lines = this.runText('list tables').matchAll(/^table (\w+) (\S+)/gm);
    return [...lines].map(([, family, name = '']) => ({ family: family as NftFamily, name }));
  }

  /**
   * Lists a table with its chains, rules, sets and maps. Empty if it does not exist. Equivalent to `nft list table`.
   * A dormant or owned table comes without its own handle, and without named objects such as counters.
   * @param options.terse leaves out the elements of named sets and maps. A list of banned addresses may have 100,000.
   */
  list(table: { family: NftFamily; name: string }, { terse = false } = {}): NftObject[] {
    const flags = terse ? OUTPUT_TERSE : 0;
    return unlessGone(() => (this.#hasOneFlag(table) ? this.#listInParts(table, flags) : this.#list({ table }, flags)));
  }

  /** @returns the elements of a set, or the pairs of a map. Empty if it does not exist. */
  elements(kind: 'set' | 'map', { family, table, name }: Pick<NftSet, 'family' | 'table' | 'name'>): NftExpression[] {
    const found = unlessGone(() => this.#list({ [kind]: { family, table, name } }));
    return found.flatMap((object) => (object as Partial<Record<typeof kind, NftSet>>)[kind]?.elem ?? []);
  }

  /** Lists all tables with their contents. Equivalent to `nft list ruleset`. */
  ruleset(): NftObject[] {
    const tables = this.tables();
    if (tables.some((table) => this.#hasOneFlag(table))) return tables.flatMap((table) => this.list(table));
    return this.#list({ ruleset: null });
  }

  /**
   * Replaces a table, or creates it, in one transaction: each packet sees either the old table or the new one. Other
   * tables do not change. The objects may be in any order, because rules are added last.
   */
  replaceTable(table: { family: NftFamily; name: string }, objects: readonly NftObject[]): void {
    const isChain = (object: NftObject): object is { chain: NftChain } => 'chain' in object;
    const later = (object: NftObject): boolean => 'rule' in object || 'element' in object;
    const definitions = objects.filter((object) => !later(object));
    const ordered = [
      ...definitions.filter(isChain),
      ...definitions.filter((object) => !isChain(object)),
      ...objects.filter(later),
    ];
    // The deletion would fail if the table did not exist.
    const start: NftCommand[] = [{ add: { table } }, { delete: { table } }, { add: { table } }];
    this.change([...start, ...ordered.map((object) => ({ add: object }))]);
  }

  /** Deletes a table with its contents, if it exists. Equivalent to `nft delete table`. */
  deleteTable(table: { family: NftFamily; name: string }): void {
    this.change([{ add: { table } }, { delete: { table } }]);
  }

  /** libnftables 1.0.6 corrupts the heap when it prints such a table as JSON, for example an owned or a dormant one. */
  #hasOneFlag(table: { family: NftFamily; name: string }): boolean {
    if (this.#context === undefined) throw new TypeError('the nftables context is closed');
    this.#kernel ??= RulesetGeneration.open(this.#namespace);
    const flags = this.#kernel.tableFlags(table) ?? 0;
    return flags !== 0 && (flags & (flags - 1)) === 0;
  }

  /** These commands do not print the table itself. */
  #listInParts({ family, name: table }: { family: NftFamily; name: string }, flags: number): NftObject[] {
    const parts = (['set', 'map', 'chain'] as const).flatMap((kind) => {
      const all = this.#list({ [`${kind}s`]: { family } }, flags) as Partial<
        Record<typeof kind, Pick<NftChain, 'table' | 'name'>>
      >[];
      return all.flatMap(({ [kind]: part }) =>
        part?.table === table ? this.#list({ [kind]: { family, table, name: part.name } }, flags) : [],
      );
    });
    return [{ table: { family, name: table } }, ...parts];
  }

  #list(what: Record<string, unknown>, flags = 0): NftObject[] {
    const output = this.#execute([{ list: what }], OUTPUT_JSON | OUTPUT_HANDLE | flags);
    return output.filter((item) => !('metainfo' in item)) as NftObject[];
  }

  #execute(commands: readonly object[], outputFlags: number): object[] {
    const output = this.#call(JSON.stringify({ nftables: commands }), outputFlags);
    if (output.trim() === '') return [];
    const { nftables } = JSON.parse(output) as { nftables: object[] };
    return nftables;
  }

  get #opened(): Context {
    if (this.#context === undefined) throw new TypeError('the nftables context is closed');
    return this.#context;
  }

  #call(commands: string, outputFlags: number): string {
    const context = this.#opened;
    const library = this.#library;
    library.setOutputFlags(context, outputFlags);
    const status = this.#namespace.run(() => library.run(context, commands));
    const [output, error] = [library.output(context), library.error(context)];
    if (status !== 0) throw new NftablesError(error);
    return output;
  }

  /** Closes the context. It is freed, and the namespace released, a moment later. Safe to call again. */
  [Symbol.dispose](): void {
    const context = this.#context;
    if (context === undefined) return;
    this.#context = undefined;
    retire(() => {
      this.#library.freeContext(context);
      this.#kernel?.[Symbol.dispose]();
      this.#namespace[Symbol.dispose]();
    });
  }
}

function unlessGone(list: () => NftObject[]): NftObject[] {
  try {
    return list();
  } catch (error) {
    if (error instanceof NftablesError && error.code === 'ENOENT') return [];
    throw error;
  }
}

function loadLibrary(): LibNftables {
  try {
    return libNftables();
  } catch (cause) {
    throw new NftablesError('libnftables.so.1 cannot be loaded (Debian: install libnftables1)', { cause });
  }
}
