/** The lexer of the package `yaml`, as lenient as the YAML library of Docker, for which people's files were written. */
import { Lexer } from 'yaml';

type Step = Generator<string, string | null>;

/** Members that the package does not publish; it has no option for this. yaml.test.ts fails if they change. */
interface Internals extends Pick<Lexer, 'lex'> {
  /** The indentation that a continued line needs. */
  indentNext: number;
  parseFlowCollection(): Step;
  parseQuotedScalar(): Step;
}

export class LenientLexer extends (Lexer as unknown as new () => Internals) {
  override *parseFlowCollection(): Step {
    return yield* this.#anyIndent(super.parseFlowCollection());
  }

  override *parseQuotedScalar(): Step {
    const step = this.#anyIndent(super.parseQuotedScalar());
    for (;;) {
      const { done, value } = step.next();
      if (done) return value;
      // YAML 1.2 has no escape for an apostrophe.
      yield value.startsWith('"') ? value.replace(/\\./gs, (pair) => (pair === "\\'" ? "'" : pair)) : value;
    }
  }

  /** Within brackets and quotes, lines may continue at any indentation. */
  *#anyIndent(step: Step): Step {
    const { indentNext } = this;
    this.indentNext = 0;
    const next = yield* step;
    this.indentNext = indentNext;
    return next;
  }
}
