import type { Writable } from 'node:stream';
import { CommandError } from '../../base/command-error.ts';
import {
  allFunctions,
  headerFunctions,
  structPolicy,
  Template,
  TemplateError,
  type Value,
  type ValueObject,
} from '../../base/template/index.ts';
import { printable } from '../../base/text/printable.ts';
import { alignTabs } from './tab-writer.ts';
import { valueFilter, verbatim } from './terminal.ts';

/** A placeholder: its header and its value in a row. */
export interface Column<Row> {
  readonly header: string;
  /** A function (such as `.Label "key"`) is a method, which JSON output omits. */
  readonly value: (row: Row) => Value;
  /** False for placeholders that JSON output omits. */
  readonly inJson?: boolean;
}

/** How objects of one kind are listed. */
export interface Listing<Row> {
  /** The row's type in Go's errors. */
  readonly goType: string;
  readonly columns: Readonly<Record<string, Column<Row>>>;
  /** Placeholders of the default table. */
  readonly table: readonly string[];
  /** Templates for cells of the default table that are not just their placeholder. */
  readonly cells?: Readonly<Record<string, string>>;
  /** The placeholder that `--quiet` prints. */
  readonly quiet: string;
  /** Prefix of errors from running a template, which docker words differently for each kind. */
  readonly executionPrefix?: string;
}

export interface ListOptions {
  readonly format: string;
  readonly quiet?: boolean;
  /** For values outside of tables. The cells of a table are always escaped. */
  readonly filter?: (text: string) => string;
}

/** Prints rows as a table, as JSON lines or with a Go template. */
export function printList<Row>(out: Writable, listing: Listing<Row>, rows: readonly Row[], options: ListOptions): void {
  out.write(verbatim(renderList(listing, rows, { ...options, filter: valueFilter(out) })));
}

/** @returns the output of {@link printList}. */
export function renderList<Row>(listing: Listing<Row>, rows: readonly Row[], options: ListOptions): string {
  const { isTable, source } = chosenFormat(listing, options);
  const template = readTemplate(source);
  // A template may print its own tabs and line breaks, as in `{{printf "%s\t" .ID}}` or `{{println}}`.
  const kept = /{{[^}]*(\t|\n|println)/.test(source) ? '\t\n' : '';
  const filter = isTable ? (text: string) => printable(text, kept) : options.filter;
  const lines = rows.map((row) => runTemplate(template, rowOf(listing, row), listing, filter));
  if (!isTable) return lines.map((line) => `${line}\n`).join('');
  const titles = new Template(source, { ...allFunctions, ...headerFunctions });
  const header = runTemplate(titles, headersOf(listing), listing);
  return alignTabs([header, ...lines].map((line) => `${line}\n`).join(''));
}

function chosenFormat<Row>(
  listing: Listing<Row>,
  { format, quiet }: ListOptions,
): { isTable: boolean; source: string } {
  const isTable = format === '' || format === 'table' || format.startsWith('table ');
  if (quiet && isTable) return { isTable: false, source: `{{.${listing.quiet}}}` };
  if (format === '' || format === 'table') {
    return { isTable, source: listing.table.map((name) => listing.cells?.[name] ?? `{{.${name}}}`).join('\t') };
  }
  if (format === 'json') return { isTable, source: '{{json .}}' };
  const source = (isTable ? format.slice('table '.length) : format).trim();
  return { isTable, source: source.replaceAll('\\t', '\t').replaceAll('\\n', '\n') };
}

function rowOf<Row>(listing: Listing<Row>, row: Row): ValueObject {
  const names = Object.keys(listing.columns).sort();
  const visible = names.map((name): [string, Value] => [name, listing.columns[name]?.value(row)]);
  const hidden = new Set(names.filter((name) => listing.columns[name]?.inJson === false));
  const json = Object.fromEntries(visible.filter(([name, value]) => !hidden.has(name) && typeof value !== 'function'));
  return Object.defineProperty(Object.fromEntries(visible), 'toJSON', { value: () => json });
}

function headersOf<Row>(listing: Listing<Row>): ValueObject {
  const entries = Object.entries(listing.columns);
  const headers = Object.fromEntries(entries.map(([name, column]): [string, Value] => [name, column.header]));
  // The header of a label's column is the last part of its key.
  return 'Label' in headers ? { ...headers, Label: (key: Value) => lastWord(String(key)) } : headers;
}

function lastWord(key: string): string {
  return (key.split('.').at(-1) ?? '').replaceAll(/[-_]/g, ' ');
}

/** @throws CommandError in docker's words for an invalid template. */
export function readTemplate(source: string, prefix = 'failed to parse template', exitCode = 1): Template {
  try {
    return new Template(source);
  } catch (error) {
    if (!(error instanceof TemplateError)) throw error;
    throw new CommandError(`${prefix}: ${error.message}`, exitCode, { cause: error });
  }
}

function runTemplate<Row>(
  template: Template,
  data: ValueObject,
  listing: Listing<Row>,
  filter?: ListOptions['filter'],
): string {
  try {
    return template.run(data, { ...structPolicy(listing.goType), filter });
  } catch (error) {
    if (!(error instanceof TemplateError)) throw error;
    throw new CommandError(`${listing.executionPrefix ?? 'template parsing error'}: ${error.message}`, 1, {
      cause: error,
    });
  }
}
