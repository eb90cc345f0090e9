/** Go's strings.Title for one word. */
export const title = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1);

/** Breaks a text into lines at spaces. A longer word gets a line of its own. */
export function wrap(text: string, width: number): string[] {
  const lines: string[] = [];
  for (const word of text.split(' ')) {
    const last = lines.at(-1);
    if (last === undefined || last.length + 1 + word.length > width) lines.push(word);
    else lines[lines.length - 1] = `${last} ${word}`;
  }
  return lines;
}
