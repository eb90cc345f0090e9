/** Names for containers and services that were created without one: an adjective and a weaver's tool or fabric. */
const adjectives =
  'bright calm brave clever eager fond gentle happy keen lively merry neat patient quick quiet sharp steady sunny swift warm wise witty young'.split(
    ' ',
  );
const nouns =
  'bobbin braid cord distaff felt hank heddle knot lace linen loom reed ribbon satin shuttle silk spindle spool thread tweed twill warp weft yarn'.split(
    ' ',
  );
/** Attempts without a number at the end. */
const plainAttempts = 20;

/** @returns an unused name such as `keen_shuttle`, with a number if the plain ones seem to be taken. */
export function generateName(isTaken: (name: string) => boolean): string {
  const pick = (words: readonly string[]): string => words[Math.floor(Math.random() * words.length)] ?? '';
  for (let attempt = 0; ; attempt++) {
    const name = `${pick(adjectives)}_${pick(nouns)}${attempt < plainAttempts ? '' : attempt}`;
    if (!isTaken(name)) return name;
  }
}
