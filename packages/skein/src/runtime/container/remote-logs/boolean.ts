import { invalid } from '../../../base/index.ts';

/** Go's strconv.ParseBool. */
const booleans: Readonly<Record<string, boolean>> = Object.fromEntries([
  ...['1', 't', 'T', 'true', 'TRUE', 'True'].map((text) => [text, true]),
  ...['0', 'f', 'F', 'false', 'FALSE', 'False'].map((text) => [text, false]),
]);

/** @returns the value of a log option; false without one. @throws SkeinError InvalidArgument. */
export function isOn(options: Readonly<Record<string, string>>, name: string): boolean {
  const { [name]: text = 'false' } = options;
  const value = Object.hasOwn(booleans, text) ? booleans[text] : undefined;
  if (value === undefined) throw invalid(`invalid value for log opt ${name}: '${text}'`);
  return value;
}
