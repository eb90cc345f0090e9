/** Compares other types with the model. Assignability alone would let a misspelt member pass, because all are optional. */

/** Leaves out the index signature of a type that allows further members. */
type Declared<T> = { [Key in keyof T as unknown extends T[Key] ? (string extends Key ? never : Key) : Key]: T[Key] };

/** The paths of the members of `T` that `Model` lacks, or has with another type. */
type Mismatches<T, Model, Path extends string> = unknown extends Model
  ? never
  : T extends null | undefined
    ? never
    : T extends readonly (infer Item)[]
      ? NonNullable<Model> extends readonly (infer Wanted)[]
        ? Mismatches<Item, Wanted, Path>
        : Path
      : T extends object
        ? NonNullable<Model> extends readonly unknown[] | string | number | bigint | boolean
          ? Path
          : MemberMismatches<Declared<T>, NonNullable<Model>, Path>
        : T extends Model
          ? never
          : Path;

type MemberMismatches<T, Model, Path extends string, Key = keyof T> = Key extends keyof T & string
  ? Key extends keyof Model
    ? Mismatches<T[Key], Model[Key], `${Path}.${Key}`>
    : `${Path}.${Key}`
  : never;

/** Intersect a parameter's type with it. If `T` does not fit `Model`, the compiler's error lists the members. */
export type Conforming<T, Model> = [Mismatches<T, Model, '$'>] extends [never]
  ? unknown
  : { notInModel: Mismatches<T, Model, '$'> };
