/** Converts the types that a module exports to the JSON Schemas of their values as JSON. */
import { basename, dirname, join } from 'node:path';
import * as ts from 'typescript/sync';

export type Schema = Record<string, unknown>;

export const reference = (name: string): Schema => ({ $ref: `#/components/schemas/${name}` });

/** @returns a schema for each export, and for each named type that they use. @throws Error for a type without a JSON form. */
export function schemasOfModule(file: string): Record<string, Schema> {
  using api = new ts.API();
  const { options } = api.parseConfigFile(join(import.meta.dirname, '../../tsconfig.json'));
  const { checker } = api.createProgram([file], options).getProject();
  const module = checker.getSymbolOfSourceFile(file);
  if (module === undefined) throw new Error(`${file} is not a module`);
  const converter = new Converter(checker);
  // By name, so that the order of the imports does not decide which of two types gets a prefix.
  for (const symbol of checker.getExportsOfModule(module).toSorted((a, b) => (a.name < b.name ? -1 : 1)))
    converter.define(symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol);
  return converter.schemas();
}

class Converter {
  readonly #checker: ts.Checker;
  readonly #names = new Map<ts.Symbol, string>();
  readonly #schemas = new Map<string, Schema>();

  constructor(checker: ts.Checker) {
    this.#checker = checker;
  }

  schemas(): Record<string, Schema> {
    return Object.fromEntries([...this.#schemas].sort(([left], [right]) => (left < right ? -1 : 1)));
  }

  /** @returns the schema's name. A second type of the same name gets its folder as a prefix. */
  define(symbol: ts.Symbol): string {
    const known = this.#names.get(symbol);
    if (known !== undefined) return known;
    const folder = basename(dirname(symbol.declarations[0]?.resolve()?.getSourceFile().fileName ?? ''));
    const prefixed = folder.replace(/(?:^|-)(\w)/g, (_, letter: string) => letter.toUpperCase()) + symbol.name;
    const name = [symbol.name, prefixed].find((each) => ![...this.#names.values()].includes(each));
    if (name === undefined) throw new Error(`several types are named ${prefixed}: rename one`);
    this.#names.set(symbol, name);
    this.#schemas.set(name, this.#described(symbol, this.#expand(this.#checker.getDeclaredTypeOfSymbol(symbol))));
    return name;
  }

  #convert(type: ts.Type): Schema {
    const symbol = type.getAliasSymbol() ?? (type.isClassOrInterface() ? type.getSymbol() : undefined);
    const isNamed = symbol !== undefined && type.getAliasTypeArguments().length === 0;
    return isNamed ? reference(this.define(symbol)) : this.#expand(type);
  }

  #expand(type: ts.Type): Schema {
    const checker = this.#checker;
    if (type.flags & ts.TypeFlags.Boolean) return { type: 'boolean' };
    if (type.isUnionType()) return this.#union(type.getTypes());
    if (type.isStringLiteralType() || type.isNumberLiteralType()) return { const: type.value };
    if (type.isBooleanLiteralType()) return { const: type.value };
    if (type.flags & ts.TypeFlags.StringLike) return { type: 'string' };
    if (type.flags & ts.TypeFlags.Number) return { type: 'number' };
    if (type.flags & ts.TypeFlags.BigInt) return { type: 'integer' };
    if (type.flags & ts.TypeFlags.Null) return { type: 'null' };
    if (checker.isArrayType(type) || checker.isTupleType(type)) {
      const items = checker.getTypeArguments(type as ts.TypeReference).map((item) => this.#convert(item));
      if (checker.isArrayType(type)) return { type: 'array', items: items[0] };
      return { type: 'array', prefixItems: items, minItems: items.length, items: false };
    }
    if (type.flags & (ts.TypeFlags.Object | ts.TypeFlags.Intersection) && type.getCallSignatures().length === 0)
      return this.#object(type);
    throw new Error(`the type ${checker.typeToString(type)} has no JSON form`);
  }

  #union(all: readonly ts.Type[]): Schema {
    const types = all.filter((type) => !(type.flags & ts.TypeFlags.Undefined));
    const isBoolean = types.filter((type) => type.isBooleanLiteralType()).length === 2;
    // The compiler orders a union by when it first saw each member, which unrelated changes affect.
    const words = types.flatMap((type) => (type.isStringLiteralType() ? [type.value] : [])).sort();
    const others = types.filter((type) => !type.isStringLiteralType() && !(isBoolean && type.isBooleanLiteralType()));
    const members = [
      ...(words.length > 0 ? [{ type: 'string', enum: words }] : []),
      ...(isBoolean ? [{ type: 'boolean' }] : []),
      ...others.map((type) => this.#convert(type)),
    ].sort((left, right) => (JSON.stringify(left) < JSON.stringify(right) ? -1 : 1));
    return members.length === 1 ? { ...members[0] } : { anyOf: members };
  }

  #object(type: ts.Type): Schema {
    const values = type.getStringIndexType() ?? type.getNumberIndexType();
    if (values !== undefined) return { type: 'object', additionalProperties: this.#convert(values) };
    const properties: Record<string, Schema> = {};
    const required: string[] = [];
    for (const symbol of type.getProperties()) {
      const value = this.#checker.getTypeOfSymbol(symbol);
      // JSON leaves out a member that is undefined.
      const members = value.isUnionType() ? value.getTypes() : [value];
      const defined = members.filter((member) => !(member.flags & ts.TypeFlags.Undefined));
      if (defined.length === 0) continue;
      properties[symbol.name] = this.#described(symbol, this.#convert(value));
      if (defined.length === members.length) required.push(symbol.name);
    }
    return { type: 'object', ...(required.length > 0 && { required }), properties };
  }

  #described(symbol: ts.Symbol, schema: Schema): Schema {
    const description = symbol.getDocumentationComment(this.#checker).replace(/\s+/g, ' ');
    return description === '' ? schema : { description, ...schema };
  }
}
