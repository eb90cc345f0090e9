/**
 * Compares two versions of a module, member by member. The compiler's assignability is not enough: it accepts a lost
 * option or a narrower parameter of a method, and rejects every class that has private fields.
 */
import ts from 'typescript';

/** `in`: the user's program supplies the value. `out`: it receives the value. */
type Direction = 'in' | 'out';

const isOptional = ({ flags }: ts.Symbol): boolean => (flags & ts.SymbolFlags.Optional) !== 0;
const variantsOf = (type: ts.Type): ts.Type[] => (type.isUnion() ? type.types : [type]);
const isPublic = (declaration: ts.Declaration | undefined): boolean =>
  !declaration || !(ts.getCombinedModifierFlags(declaration) & ts.ModifierFlags.NonPublicAccessibilityModifier);

function membersOf(type: ts.Type): Map<string, ts.Symbol> {
  const members = type
    .getProperties()
    .filter(({ name, valueDeclaration }) => name[0] !== '#' && isPublic(valueDeclaration));
  // The compiler calls `[Symbol.dispose]` `__@dispose@12`.
  return new Map(members.map((member) => [member.name.replace(/^__(@\w+)@\d+$/, '$1'), member]));
}

export class Comparison {
  readonly #program: ts.Program;
  readonly #checker: ts.TypeChecker;
  readonly #changes = new Set<string>();
  /** Released type → today's types that it was compared with. */
  readonly #seen = { in: new Map<ts.Type, Set<ts.Type>>(), out: new Map<ts.Type, Set<ts.Type>>() };

  constructor(program: ts.Program) {
    this.#program = program;
    this.#checker = program.getTypeChecker();
  }

  /** @returns the changes that break users of the module in `oldFile`. */
  modules(oldFile: string, newFile: string): string[] {
    const checker = this.#checker;
    const [old, now] = [this.#module(oldFile), this.#module(newFile)];
    this.#members('', checker.getTypeOfSymbol(old), checker.getTypeOfSymbol(now), 'out');
    // The functions and classes have shown in which directions each exported type is used.
    for (const symbol of checker.getExportsOfModule(old)) {
      const successor = checker.tryGetMemberInModuleExports(symbol.name, now);
      const type = checker.getDeclaredTypeOfSymbol(symbol);
      if (!successor) this.#changes.add(`${symbol.name} is gone`);
      else {
        const isInputOnly = this.#seen.in.has(type) && !this.#seen.out.has(type);
        this.#types(symbol.name, type, checker.getDeclaredTypeOfSymbol(successor), isInputOnly ? 'in' : 'out');
      }
    }
    return [...this.#changes].sort();
  }

  #module(file: string): ts.Symbol {
    const source = this.#program.getSourceFile(file);
    const symbol = source && this.#checker.getSymbolAtLocation(source);
    if (!symbol) throw new Error(`${file} is not a module`);
    return symbol;
  }

  #types(path: string, old: ts.Type, now: ts.Type, direction: Direction): void {
    const checker = this.#checker;
    if (old === now || old.flags & ts.TypeFlags.Void) return;
    const [given, wanted] = direction === 'in' ? [old, now] : [now, old];
    if (old.isUnion()) this.#isFirstVisit(old, now, direction);
    const fits = variantsOf(given).map((variant) => {
      const match = this.#counterpart(variant, variantsOf(wanted));
      if (match && direction === 'in') this.#objects(path, variant, match, direction);
      if (match && direction === 'out') this.#objects(path, match, variant, direction);
      return match !== undefined || checker.isTypeAssignableTo(variant, wanted);
    });
    // A list of names, such as error codes, may grow but not shrink.
    const areNames = [old, now].every((type) => variantsOf(type).every((variant) => variant.isStringLiteral()));
    if (areNames ? checker.isTypeAssignableTo(old, now) : fits.every(Boolean)) return;
    const text = (type: ts.Type): string => checker.typeToString(type, undefined, ts.TypeFormatFlags.InTypeAlias);
    this.#changes.add(`${path} was ${text(old)}, and is ${text(now)}`);
  }

  /** Finds the variant of a union that stands for `type` in the other version. Primitives have none. */
  #counterpart(type: ts.Type, variants: ts.Type[]): ts.Type | undefined {
    if (type.flags & ts.TypeFlags.Instantiable) return variants.find(({ flags }) => flags === type.flags);
    if (!this.#isOwnObject(type)) {
      const target = this.#genericOf(type);
      return target && variants.find((variant) => this.#genericOf(variant) === target);
    }
    const likeness = (variant: ts.Type): number =>
      variant.getProperties().reduce((sum, member) => {
        const own = type.getProperty(member.name);
        if (!own) return sum - 1;
        const value = this.#checker.getTypeOfSymbol(own);
        // A tag such as `kind: 'veth'` outweighs all other members.
        return sum + (value.isStringLiteral() && value === this.#checker.getTypeOfSymbol(member) ? 1_000 : 1);
      }, 0);
    return variants.filter((variant) => this.#isOwnObject(variant)).sort((a, b) => likeness(b) - likeness(a))[0];
  }

  /** `Promise<T>` for `Promise<Link>`. */
  #genericOf(type: ts.Type): ts.Type | undefined {
    return (type as Partial<ts.TypeReference>).target;
  }

  /** False for primitives, tuples, and the classes and interfaces of JavaScript and Node. */
  #isOwnObject(type: ts.Type): boolean {
    if (!(type.flags & (ts.TypeFlags.Object | ts.TypeFlags.Intersection)) || this.#checker.isTupleType(type))
      return false;
    const symbol = type.getSymbol();
    if (!symbol || !(symbol.flags & (ts.SymbolFlags.Class | ts.SymbolFlags.Interface))) return true;
    return !symbol.declarations?.[0]?.getSourceFile().fileName.includes('/node_modules/');
  }

  #isFirstVisit(old: ts.Type, now: ts.Type, direction: Direction): boolean {
    const seen = this.#seen[direction].get(old) ?? new Set();
    if (seen.has(now)) return false;
    this.#seen[direction].set(old, seen.add(now));
    return true;
  }

  #objects(path: string, old: ts.Type, now: ts.Type, direction: Direction): void {
    const checker = this.#checker;
    if (old === now || old.flags & ts.TypeFlags.Instantiable) return;
    if (this.#isOwnObject(old)) {
      // Programs get instances of a class from the library, even those that they pass back to it.
      const used = old.getSymbol()?.declarations?.some(ts.isClassDeclaration) ? 'out' : direction;
      if (!this.#isFirstVisit(old, now, used)) return;
      const name = old.isClassOrInterface() ? old.symbol.name : path;
      this.#members(`${name}.`, old, now, used);
      this.#signatures(`${name}()`, old.getCallSignatures(), now.getCallSignatures(), used);
      this.#signatures(`new ${name}()`, old.getConstructSignatures(), now.getConstructSignatures(), used);
      return;
    }
    // Only recursive types need the guard. `Promise<number>` is reported wherever it has changed.
    const [before, after] = [old, now].map((type) => checker.getTypeArguments(type as ts.TypeReference));
    if (checker.isArrayLikeType(old) && !this.#isFirstVisit(old, now, direction)) return;
    for (const [index, type] of before?.entries() ?? []) this.#types(path, type, after?.[index] ?? type, direction);
  }

  #members(prefix: string, old: ts.Type, now: ts.Type, direction: Direction): void {
    const checker = this.#checker;
    const [before, after] = [membersOf(old), membersOf(now)];
    for (const [name, member] of before) {
      const successor = after.get(name);
      if (!successor) this.#changes.add(`${prefix}${name} is gone`);
      else this.#types(prefix + name, checker.getTypeOfSymbol(member), checker.getTypeOfSymbol(successor), direction);
    }
    for (const [name, member] of direction === 'in' ? after : []) {
      const earlier = before.get(name);
      if (!isOptional(member) && (!earlier || isOptional(earlier)))
        this.#changes.add(`${prefix}${name} is now required`);
    }
    const [values, newValues] = [old.getStringIndexType(), now.getStringIndexType()];
    if (values && newValues) this.#types(`${prefix}*`, values, newValues, direction);
    else if (values) this.#changes.add(`${prefix}* is gone`);
  }

  /** Overloads are compared in their order, so a new one goes last. */
  #signatures(path: string, old: readonly ts.Signature[], now: readonly ts.Signature[], direction: Direction): void {
    const checker = this.#checker;
    const required = ({ parameters }: ts.Signature): number =>
      parameters.filter(
        ({ valueDeclaration: node }) =>
          node && ts.isParameter(node) && !node.dotDotDotToken && !checker.isOptionalParameter(node),
      ).length;
    for (const [overload, before] of old.entries()) {
      if (!isPublic(before.declaration)) continue;
      const after = now[overload];
      if (!after || !isPublic(after.declaration)) {
        this.#changes.add(`${path} is gone`);
        continue;
      }
      if (direction === 'out' && required(after) > required(before)) this.#changes.add(`${path} needs more arguments`);
      for (const index of before.parameters.keys()) {
        const name = `${path} argument ${index + 1}`;
        const types = [before.getTypeParameterAtPosition(index), after.getTypeParameterAtPosition(index)] as const;
        if (index >= after.parameters.length) this.#changes.add(`${name} is gone`);
        else this.#types(name, ...types, direction === 'in' ? 'out' : 'in');
      }
      this.#types(path, before.getReturnType(), after.getReturnType(), direction);
    }
  }
}
