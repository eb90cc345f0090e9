/**
 * The building blocks of this folder's tables. A table lists which member of Docker's JSON corresponds to which field
 * of swarmkit's message, and works in both directions. It writes members in its order and omits zero values as Go's
 * `omitempty` does. It rejects a value of the wrong type with Go's message.
 */
import { create, type DescMessage, type MessageShape } from '@bufbuild/protobuf';
import { isObject, type JsonObject, member, typeError } from '../json.ts';
import type { Value } from './values.ts';

/** The members `J` of a JSON object, and the fields of a message that hold them. */
export interface Field<M, J> {
  readonly encode: (message: M, json: J) => void;
  readonly decode: (message: M, json: JsonObject, path: string) => void;
}

export type Member<Name extends string, J> = { [P in Name]?: J };
export type JsonOf<V extends Pick<Value<never, unknown>, 'encode'>> = ReturnType<V['encode']>;
export type Unset<K extends string, T> = { [P in K]?: T | undefined };
type Fields<D extends DescMessage> = readonly Field<MessageShape<D>, never>[];
/** The members of all these fields together. */
type MembersOf<F extends readonly unknown[]> = F extends readonly [Field<never, infer J>, ...infer Rest]
  ? J & MembersOf<Rest>
  : object;

/** The converter of a whole message. */
type Table<M, J> = Value<M, J> & { readonly empty: () => M };

/** Converts between a message and a JSON object. The routes check the object's type against the model (`reply.ts`). */
export function table<D extends DescMessage, const F extends Fields<D>>(
  schema: D,
  fields: F,
): Table<MessageShape<D>, MembersOf<F>>;
export function table<D extends DescMessage>(
  schema: D,
  fields: readonly Field<MessageShape<D>, object>[],
): Table<MessageShape<D>, object> {
  return {
    encode: (message) => {
      const json = {};
      for (const each of fields) each.encode(message, json);
      return json;
    },
    decode: (json, path) => {
      if (!isObject(json)) throw typeError(json, path, schema.name);
      const message = create(schema);
      for (const each of fields) each.decode(message, json, path);
      return message;
    },
    isZero: () => false,
    empty: () => create(schema),
  };
}

/** A member that is omitted if it is zero. */
export function field<N extends string, K extends string, T, J>(
  name: N,
  key: K,
  value: Value<T, J>,
): Field<Record<K, T>, Member<N, J>> {
  return {
    encode: (message, json) => {
      if (!value.isZero(message[key])) json[name] = value.encode(message[key]);
    },
    decode: optional(name, key, value).decode,
  };
}

/** A member that Docker always sends. */
export function always<N extends string, K extends string, T, J>(
  name: N,
  key: K,
  value: Value<T, J>,
): Field<Record<K, T>, Member<N, J>> {
  return {
    encode: (message, json) => {
      json[name] = value.encode(message[key]);
    },
    decode: field(name, key, value).decode,
  };
}

/** A message or wrapped value that may be unset (a pointer in Go): sent whenever it is set, even if it is zero. */
export function optional<N extends string, K extends string, T, J>(
  name: N,
  key: K,
  value: Value<T, J>,
): Field<Unset<K, T>, Member<N, J>> {
  return {
    encode: (message, json) => {
      const present = message[key];
      if (present !== undefined) json[name] = value.encode(present);
    },
    decode: (message, json, path) => {
      const found = member(json, name);
      if (found !== undefined) message[key] = value.decode(found, `${path}.${name}`);
    },
  };
}

/** A message that is a plain struct in Go: always sent, as `{}` if it is not set. */
export function struct<N extends string, K extends string, M, J>(
  name: N,
  key: K,
  value: Table<M, J>,
): Field<Unset<K, M>, Member<N, J>> {
  return {
    encode: (message, json) => {
      json[name] = value.encode(message[key] ?? value.empty());
    },
    decode: optional(name, key, value).decode,
  };
}

/** A message whose members are part of the outer object (an embedded struct in Go). */
export function inline<K extends string, D extends DescMessage, const F extends Fields<D>>(
  key: K,
  schema: D,
  fields: F,
): Field<Unset<K, MessageShape<D>>, MembersOf<F>>;
export function inline<K extends string, D extends DescMessage>(
  key: K,
  schema: D,
  fields: readonly Field<MessageShape<D>, object>[],
): Field<Unset<K, MessageShape<D>>, object> {
  return {
    encode: (message, json) => {
      const inner = message[key] ?? create(schema);
      for (const each of fields) each.encode(inner, json);
    },
    decode: (message, json, path) => {
      const inner = message[key] ?? create(schema);
      for (const each of fields) each.decode(inner, json, path);
      message[key] = inner;
    },
  };
}

/** A plain value in Go that may be unset in swarmkit: zero is the same as unset, so the default applies. */
export function unlessZero<N extends string, K extends string, T, J>(
  name: N,
  key: K,
  value: Value<T, J>,
): Field<Unset<K, T>, Member<N, J>> {
  const plain = optional(name, key, value);
  const isSet = (present: T | undefined): boolean => present !== undefined && !value.isZero(present);
  return {
    encode: (message, json) => {
      if (isSet(message[key])) plain.encode(message, json);
    },
    decode: (message, json, path) => {
      plain.decode(message, json, path);
      if (!isSet(message[key])) delete message[key];
    },
  };
}

/** A member that is read from requests, but never sent. */
export const writeOnly = <M, J>({ decode }: Field<M, J>): Field<M, J> => ({ encode: () => {}, decode });

/** A member that is sent unless `read` returns undefined, and ignored in requests. */
export function readOnly<N extends string, M, J>(name: N, read: (message: M) => J | undefined): Field<M, Member<N, J>> {
  return {
    encode: (message, json) => {
      const value = read(message);
      if (value !== undefined) json[name] = value;
    },
    decode: () => {},
  };
}
