/** How Skein treats one field of a request body of Docker's API. */
export type Field =
  /** An end-to-end test observes the field's effect (e2e/core/options). */
  | { readonly state: 'supported'; readonly flag: string; readonly note: string }
  /** Has no effect in skeind or in dockerd, whatever its value. */
  | { readonly state: 'harmless'; readonly flag: string; readonly note: string }
  /** Rejected with an explanation. `sample` is a value that Docker would accept. */
  | {
      readonly state: 'rejected';
      readonly flag: string;
      readonly note: string;
      readonly sample: unknown;
      /** Docker's default, which clients send as well. */
      readonly standard?: unknown;
    };

/** Fields of a request body by path, in the notation of `api-1.51.json`. */
export type Fields = Readonly<Record<string, Field>>;

/** @param flag the flag of Docker's command line that sets the field, or ''. @param note how Skein differs from Docker. */
export const supported = (flag = '', note = ''): Field => ({ state: 'supported', flag, note });

export const harmless = (note: string, flag = ''): Field => ({ state: 'harmless', flag, note });

/** @param note what to do instead. @param standard a value that is accepted because it is Docker's default. */
export const rejected = (sample: unknown, note: string, flag = '', standard?: unknown): Field => ({
  state: 'rejected',
  flag,
  note,
  sample,
  standard,
});

/** Adds a prefix to the path of each field. */
export function within(prefix: string, fields: Fields): Fields {
  return Object.fromEntries(Object.entries(fields).map(([path, field]) => [`${prefix}${path}`, field]));
}
