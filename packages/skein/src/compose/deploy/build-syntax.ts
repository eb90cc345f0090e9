/** Which Dockerfiles the classic builder cannot be trusted with. */

const buildKitSyntax = [
  /^\s*(RUN|COPY|ADD)\s.*<<-?["']?[a-z_]/i,
  /^\s*(RUN|COPY|ADD)(\s+--\S+)*?\s+--(?!from=|chown=|chmod=\d)/i,
  /^\s*HEALTHCHECK\s.*--start-interval/i,
];

export function needsBuildKit(dockerfile: string): boolean {
  const lines = dockerfile.replaceAll(/\\[ \t]*\r?\n/g, ' ').split('\n');
  const volume = lines.findIndex((line) => /^\s*VOLUME\s/i.test(line));
  const runsAfterVolume = volume >= 0 && lines.slice(volume).some((line) => /^\s*RUN\s/i.test(line));
  return runsAfterVolume || lines.some((line) => buildKitSyntax.some((syntax) => syntax.test(line)));
}
