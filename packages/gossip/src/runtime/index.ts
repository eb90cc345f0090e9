/** The environment of the protocols: time, randomness, logging, counters. */
export * from './clock.ts';
export * from './counters.ts';
export * from './limiter.ts';
export * from './logger.ts';
export * from './novelty.ts';
export * from './random.ts';
