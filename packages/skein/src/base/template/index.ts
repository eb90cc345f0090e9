/**
 * template: Go's text/template as used by docker's `--format` and by templates of services. It evaluates templates on
 * JSON, and prints values and errors as Go does.
 */
export { TemplateError } from './errors.ts';
export { type FieldPolicy, type Limits, mapPolicy, structPolicy, Template } from './evaluator.ts';
export { allFunctions, type FunctionTable, goFunctions, headerFunctions } from './functions.ts';
export { goTime } from './time.ts';
export { formatValue, GoTime, type Value, type ValueObject } from './value.ts';
