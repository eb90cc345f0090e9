/** A name that one container has for another: `--link`. */
export interface Link {
  readonly target: string;
  readonly alias: string;
}

/** Reads `db`, `db:alias`, or `/db:/web/alias` as inspect shows it. */
export function parseLink(text: string): Link {
  const [target = '', alias = target] = text.split(':');
  return { target: target.replace(/^\//, ''), alias: alias.slice(alias.lastIndexOf('/') + 1) };
}
