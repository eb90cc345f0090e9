/** Sums up the round trips that the hosts have measured. Pure. */
import type { RoundTrips } from '../model/findings.ts';
import { between, type View } from './view.ts';

/** These are all pairs of five hosts. A hundred hosts have 4,950. */
const listedPairs = 10;

/** @returns undefined if no host has measured any. One end of a pair is enough. */
export function roundTripsOf(view: View): RoundTrips | undefined {
  const measured = view.hosts.flatMap(({ node, reached = [] }) =>
    reached.flatMap(({ address, roundTripUs }) =>
      roundTripUs === undefined
        ? []
        : { key: between(node.address, address), nodes: [node.hostname, view.host(address)].sort(), roundTripUs },
    ),
  );
  // A queue only adds time, so the shorter of the two measurements is the better one.
  const pairs = [...Map.groupBy(measured, ({ key }) => key).values()]
    .map((ends) => ({
      nodes: ends[0]?.nodes ?? [],
      milliseconds: Math.min(...ends.map(({ roundTripUs }) => roundTripUs)) / 1000,
    }))
    .sort((left, right) => right.milliseconds - left.milliseconds);
  const [shortest, median] = [pairs.at(-1), pairs[Math.floor(pairs.length / 2)]];
  if (shortest === undefined || median === undefined) return undefined;
  return {
    pairs: pairs.length,
    shortestMs: shortest.milliseconds,
    medianMs: median.milliseconds,
    longest: pairs.slice(0, listedPairs),
  };
}
