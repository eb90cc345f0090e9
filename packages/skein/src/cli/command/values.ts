import { CommandError } from '../../base/command-error.ts';
import { parseBytes, parseDecimal, parseDuration } from '../../base/input/units.ts';
import { splitWords, syntaxError } from '../../base/input/words.ts';
import { parseSubnet } from '../../base/network/subnet.ts';

const checks: Record<string, (text: string) => void> = {
  bool: (text) => {
    if (!/^(1|0|t|f|T|F|true|false|TRUE|FALSE|True|False)$/.test(text)) throw syntaxError('ParseBool', text);
  },
  int: (text) => {
    if (!/^[+-]?\d+$/.test(text)) throw syntaxError('ParseInt', text);
  },
  uint: checkUnsigned,
  uint32: checkUnsigned,
  float: (text) => {
    if (text === '' || Number.isNaN(Number(text))) throw syntaxError('ParseFloat', text);
  },
  duration: (text) => void parseDuration(text),
  bytes: (text) => void parseBytes(text),
  decimal: (text) => void parseDecimal(text),
  command: (text) => void splitWords(text),
  filter: (text) => {
    if (text !== '' && !text.includes('=')) throw new CommandError('bad format of filter (expected name=value)');
  },
  map: (text) => {
    if (!text.includes('=')) throw new CommandError(`${text} must be formatted as key=value`);
  },
  ipNetSlice: (text) => {
    if (!parseSubnet(text)) throw new CommandError(`invalid string being converted to CIDR: ${text}`);
  },
};

/** Adds a kind of value, such as `mount` or `port`, that a group of commands defines. */
export function addValueKind(kind: string, check: (text: string) => void): void {
  checks[kind] = check;
}

/** @throws CommandError in Go's or Docker's words if the text is not a valid value of this kind. */
export function checkValue(kind: string, text: string): void {
  checks[kind]?.(text);
}

function checkUnsigned(text: string): void {
  if (!/^\d+$/.test(text)) throw syntaxError('ParseUint', text);
}
