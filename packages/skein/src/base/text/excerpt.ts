/** The filter for a program's output: it turns that into one short line that may leave its host. Pure. */
import { unescape as unescapeUrl } from 'node:querystring';
import { stripVTControlCharacters } from 'node:util';
import { printable } from '../index.ts';

/** The inputs of a program that may have passwords. */
export interface Inputs {
  readonly secrets?: readonly string[];
  readonly configs?: readonly string[];
  /** `NAME=VALUE` */
  readonly variables?: readonly string[];
  readonly command?: readonly string[];
}

const hidden = '***';
const most = { lines: 5, lineLength: 240, length: 480 } as const;
/**
 * A part of a value is hidden if it has at least `piece` characters, or if it is a whole word with at least `word`.
 * Shorter values, such as `1` or `on`, are a part of every text.
 */
const shortest = { piece: 8, word: 4 } as const;
/** Lines of Java's and JavaScript's stack traces, which would push the error out. */
const stackFrame = /^\s+(at |\.\.\. \d+ more)/;
const separators = /[\s"'=:,;@]+/;
/** Each ends with its password, as the first group. A login without a colon is a token. */
const passwordPatterns = [
  /:\/\/[^\s:/@]{0,200}:(\S{1,2000})(?=@)/g,
  /:\/\/([^\s:/@]{1,2000})(?=@)/g,
  /(?:pass|secret|token|key)[\w-]{0,20}=["']?([^\s"']+)/gi,
  /(?<!\w)-[\w-]{0,20}(?:pass|secret|token|key)[\w-]{0,20} ["']?([^\s"'-][^\s"']*)/gi,
  // Short flags, as health checks have them. They mean something else to other programs.
  /\b(?:mysql|mariadb)\S{0,20} .{0,200}?(?<!\S)-p["']?([^\s"']+)/g,
  /\b(?:(?:redis|valkey)-cli .{0,200}?(?<!\S)-a|mongo\S{0,20} .{0,200}?(?<!\S)-p) ["']?([^\s"']+)/g,
  /\bcurl .{0,200}?(?<!\S)(?:-u ?|--user[ =])["']?[^\s:]{0,200}:([^\s"']+)/g,
];

/** @returns the last lines, separated by ` | `. */
export function excerptOf(output: string, inputs: Inputs): string {
  const lines = output
    .split(/[\r\n]/)
    .filter((line) => !stackFrame.test(line))
    .map(plain)
    .filter((line, index, all) => line !== '' && line !== all[index - 1])
    .slice(-most.lines);
  const shown = lines.map(hiding(inputs));
  while (shown.join(' | ').length > most.length) shown.shift();
  return shown.join(' | ');
}

/** Hides the passwords that a text itself marks as such: in URLs, and after names such as `--requirepass` or `token=`. */
export const withoutPasswords = (text: string): string => masked(text, passwordsIn(text));

/** The start and the end of a part of a text. */
type Span = readonly [number, number];

const passwordsIn = (text: string): Span[] =>
  passwordPatterns.flatMap((pattern) =>
    [...text.matchAll(pattern)].map(({ index, 0: whole, 1: password = '' }): Span => {
      const end = index + whole.length;
      return [end - password.length, end];
    }),
  );

function masked(text: string, spans: readonly Span[]): string {
  if (spans.length === 0) return text;
  const characters = text.split('');
  for (const [start, end] of spans) characters.fill('\0', start, end);
  return characters.join('').replace(/\0+/g, hidden);
}

/** @returns the text as one line, without a terminal's commands. */
const plain = (text: string): string =>
  stripVTControlCharacters(text)
    .replace(/[\s\p{Cc}]+/gu, ' ')
    .trim();

const isWord = ({ length }: string): boolean => length >= shortest.word;

/** A program may print a value without its line. The name before it and the words of comments would only hide the error. */
function valuesOfSetting(line: string): string[] {
  if (/^(#|\/\/|;)/.test(line) && !/[=:]/.test(line)) return [];
  const words = line.split(separators).filter(Boolean);
  return words.length > 1 && /^[a-z_.-]+$/i.test(words[0] ?? '') ? words.slice(1) : words;
}

/** @returns the passwords that a program gets by decoding a value: those in its URLs, or all of it if it is Base64 of a text. */
function decodedIn(value: string): string[] {
  const inUrls = passwordsIn(value).map((span) => unescapeUrl(value.slice(...span)));
  const text = /^[\w+/-]{8,}=*$/.test(value.trim()) ? Buffer.from(value, 'base64').toString() : '';
  return [...inUrls, ...(/^[ -~\s]+$/.test(text) ? [text] : [])].filter(isWord);
}

const escapeJson = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;

/** @returns a text as programs print it: in URLs, forms, JSON and Base64. */
function formsOf(text: string): string[] {
  const json = JSON.stringify(text).slice(1, -1);
  // Behind a user's name, as in Basic authentication, Base64 has one of three alignments. Its edges depend on the neighbours.
  const inBase64 = [0, 1, 2].map((shift) => {
    const bytes = Buffer.concat([Buffer.alloc(shift), Buffer.from(text)]);
    return bytes.toString('base64').slice(Math.ceil((shift * 4) / 3), Math.floor((bytes.length * 4) / 3));
  });
  return [
    ...[text, encodeURIComponent(text), new URLSearchParams({ '': text }).toString().slice(1)],
    // Go escapes the first characters, and Python the second.
    ...[json, json.replace(/[&<>]/g, escapeJson), json.replace(/[^ -~]/g, escapeJson)],
    ...[Buffer.from(text).toString('base64'), ...inBase64.filter(isWord)],
  ];
}

/** @returns a function that hides the inputs in the first characters of a plain line, and drops the rest. */
function hiding({ secrets = [], configs = [], variables = [], command = [] }: Inputs): (line: string) => string {
  const settings = [...new Set(configs.flatMap((text) => text.split(/[\r\n]/)))].map(plain).filter(isWord);
  const commandLine = command.join(' ');
  const values = [
    ...settings.flatMap(valuesOfSetting),
    // PATH would hide the name of each program that cannot start.
    ...variables.filter((each) => !each.startsWith('PATH=')).map((each) => each.replace(/^[^=]*=?/, '')),
    ...passwordsIn(commandLine).map((span) => commandLine.slice(...span)),
  ];
  const given = [...secrets, ...values.filter(isWord)];
  const texts = [...new Set([...given, ...given.flatMap(decodedIn)])].map((text) => plain(text).toWellFormed());
  const forms = [...new Set(texts.flatMap(formsOf))];
  const all = forms.join('\n');
  // A program may print one value of a secret that has several, such as `PIN=1234`.
  const words = texts.flatMap((text) => text.split(separators)).filter(isWord);
  const short = new Set([...forms, ...words].filter(({ length }) => length < shortest.piece));
  return (line) => {
    const start = line.slice(0, most.lineLength);
    const spans = passwordsIn(line);
    for (const setting of settings)
      for (let at = line.indexOf(setting); at >= 0 && at < start.length; at = line.indexOf(setting, at + 1))
        spans.push([at, at + setting.length]);
    for (let at = 0; at < start.length; at++)
      for (let length = 1; length <= shortest.piece && at + length <= line.length; length++) {
        const piece = line.slice(at, at + length);
        if (length === shortest.piece ? all.includes(piece) : short.has(piece)) spans.push([at, at + length]);
      }
    const text = printable(masked(start, spans).toWellFormed()).slice(0, most.lineLength).toWellFormed();
    return line.length > most.lineLength ? `${text}…` : text;
  };
}
