/**
 * Joins consecutive ports that are treated alike, so that they share one chain. Media servers publish thousands of ports, and
 * the kernel needs a minute for as many chains. Pure.
 */
import type { PortProtocol } from '../types.ts';

export interface PortRange {
  readonly protocol: PortProtocol;
  readonly first: number;
  readonly last: number;
}

/** Fewer ports keep a chain each, and so a round robin of their own. */
const shortestRange = 16;

/**
 * @param ports each at most once. Ports with equal values are treated alike.
 * @returns ranges that cover all ports.
 */
export function rangesOf<Value>(
  ports: readonly { readonly protocol: PortProtocol; readonly port: number; readonly value: Value }[],
): (PortRange & { readonly value: Value })[] {
  const runs: { protocol: PortProtocol; first: number; last: number; value: Value; text: string }[] = [];
  const sorted =
    ports.length < shortestRange ? ports : ports.toSorted((a, b) => compare(a.protocol, b.protocol) || a.port - b.port);
  for (const { protocol, port, value } of sorted) {
    const run = runs.at(-1);
    const text = run?.value === value ? run.text : JSON.stringify(value);
    if (run?.protocol === protocol && run.last + 1 === port && run.text === text) run.last = port;
    else runs.push({ protocol, first: port, last: port, value, text });
  }
  return runs.flatMap(({ text: _, ...run }) =>
    run.last - run.first + 1 >= shortestRange
      ? [run]
      : portsIn(run).map((port) => ({ ...run, first: port, last: port })),
  );
}

const compare = (a: string, b: string): number => Number(a > b) - Number(a < b);

export const portsIn = ({ first, last }: PortRange): number[] =>
  Array.from({ length: last - first + 1 }, (_, index) => first + index);

/** @returns `tcp-80` or `udp-10000-19999`. */
export const rangeKey = ({ protocol, first, last }: PortRange): string =>
  first === last ? `${protocol}-${first}` : `${protocol}-${first}-${last}`;

/** @returns undefined for a virtual IP. */
export function parseRangeKey(key: string): PortRange | undefined {
  const [protocol, first, last = first] = key.split('-');
  return first === undefined
    ? undefined
    : { protocol: protocol as PortProtocol, first: Number(first), last: Number(last) };
}
