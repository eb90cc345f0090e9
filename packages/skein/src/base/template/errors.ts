/** An invalid template, or one that failed to run. The message is Go's (text/template), without Docker's prefix. */
export class TemplateError extends Error {
  override readonly name = 'TemplateError';
  /** Whether the error occurred while running the template, not while parsing it. */
  readonly executing: boolean;

  constructor(message: string, executing = false) {
    super(message);
    this.executing = executing;
  }
}
