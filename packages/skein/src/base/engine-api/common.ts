import { parseExactJson } from '../text/json-text.ts';

/** A Go `int64` or `uint64`. It is a bigint beyond 2^53, so that it stays exact. Durations count nanoseconds. */
export type Int64 = number | bigint;

export type Labels = Record<string, string>;

/**
 * `T` as it travels: at any depth, a member may be missing or null. Go omits empty members and writes empty lists and
 * maps as null, and each engine and version knows other members.
 */
export type Sparse<T> = T extends readonly (infer Item)[]
  ? Sparse<Item>[]
  : T extends object
    ? string extends keyof T
      ? { [Key in keyof T]: Sparse<T[Key]> }
      : { [Key in keyof T]?: Sparse<T[Key]> | null }
    : T;

/** An object whose presence is its whole meaning. */
export type Empty = Record<string, never>;

/** The body of an answer with a status of 400 or higher. */
export type ErrorAnswer = Sparse<{ message: string }>;

export type Driver = Sparse<{ Name: string; Options: Labels }>;
export type Platform = Sparse<{ Architecture: string; OS: string }>;

/** The members of every object in a swarm's store. */
export type Meta = Sparse<{ ID: string; Version: { Index: Int64 }; CreatedAt: string; UpdatedAt: string }>;
export type Annotations = Sparse<{ Name: string; Labels: Labels }>;

/** Parses an engine's JSON without checking it, so members that the model lacks survive. Null if there is none. */
export const parseAnswer = <T>(text: string): T | null => parseExactJson(text || 'null') as T | null;
