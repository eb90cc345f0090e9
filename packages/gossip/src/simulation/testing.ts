/** A test's own seed, moved by SKEIN_SEED. A long run sets that, and so plays each story with other delays and orders. */
export const seedOf = (own: number): number => own + Number(process.env.SKEIN_SEED ?? 0);
