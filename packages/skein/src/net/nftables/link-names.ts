/** Names of links in rules. Even in JSON, libnftables takes a final `*` for a wildcard, and a leading `@` for a set. */

/** IFNAMSIZ - 1. libnftables counts the backslash of an escaped `*`, too. */
const longestName = 15;

const escaped = (name: string): string => name.replace(/\*$/, '\\*');

/** @returns whether a rule can match exactly this name. With the backslash before a final `*`, libnftables drops all others. */
export const isMatchableLink = (name: string): boolean =>
  !/^@|\\.*\*$/s.test(name) && !name.includes('\0') && Buffer.byteLength(escaped(name)) <= longestName;

/** @returns the value for `iifname` or `oifname` that matches only this link. A name that is not matchable stays as it is. */
export const exactLink = (name: string): string => (isMatchableLink(name) ? escaped(name) : name);

/** The reverse of `exactLink`. */
export const matchedLink = (value: string): string => value.replace(/\\\*$/, '*');
