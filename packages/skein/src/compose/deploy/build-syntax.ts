/** Which Dockerfiles the classic builder cannot be trusted with. */

const buildKitSyntax = [
  /^\s*(RUN|COPY|ADD)\s.*<<-?["']?[a-z_]/i,
  /^\s*(RUN|COPY|ADD)(\s+--\S+)*?\s+--(?!from=|chown=|chmod=\d|mount=)/i,
  /^\s*RUN\s.*--mount=\S*\b(type=(secret|ssh)|(target|dst|destination)=[^/])/i,
  /^\s*HEALTHCHECK\s.*--start-interval/i,
];

export function needsBuildKit(dockerfile: string): boolean {
  const lines = dockerfile.replaceAll(/\\[ \t]*\r?\n/g, ' ').split('\n');
  return lines.some((line) => buildKitSyntax.some((syntax) => syntax.test(line)));
}
