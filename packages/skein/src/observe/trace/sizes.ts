import type { Prober, Question } from './prober.ts';

/** An empty ACK over IPv4: the smallest packet that a probe can have. */
const smallest = 40;
const sizesAtOnce = 16;
/** Beside twice the round trip. */
const marginMs = 60;

/**
 * @param tooLarge a size that is not answered.
 * @param roundTripUs time until the answer to a small packet.
 * @returns the largest packet that is answered, in bytes.
 */
export async function largestSize(
  prober: Pick<Prober, 'ask'>,
  question: Question,
  tooLarge: number,
  roundTripUs: number,
): Promise<number> {
  const timeoutMs = marginMs + (2 * roundTripUs) / 1_000;
  let [passes, fails] = [smallest, tooLarge];
  while (fails - passes > 1) {
    const step = Math.max(1, (fails - passes) / (sizesAtOnce + 1));
    const between = Array.from({ length: sizesAtOnce }, (_, index) => Math.floor(passes + step * (index + 1)));
    const sizes = [...new Set(between)].filter((size) => size > passes && size < fails);
    const answers = await prober.ask(
      sizes.map((size) => ({ ...question, size })),
      timeoutMs,
    );
    const largest = sizes.findLast((_, index) => answers[index]?.kind === 'reset') ?? passes;
    fails = sizes.find((size) => size > largest) ?? fails;
    passes = largest;
  }
  return passes;
}
