import type { ListedPort } from '../../../base/engine-api/index.ts';

interface Run {
  readonly address: string;
  readonly protocol: string;
  readonly publicFirst: number;
  readonly privateFirst: number;
  length: number;
}

/**
 * Formats a container's ports as `docker ps` does, merging consecutive ones into ranges: `0.0.0.0:8080->80/tcp,
 * 443/tcp, 9000-9001/udp`.
 */
export function portsText(ports: readonly ListedPort[]): string {
  const sorted = [...ports].sort(
    (left, right) =>
      (left.PrivatePort ?? 0) - (right.PrivatePort ?? 0) ||
      compare(left.IP ?? '', right.IP ?? '') ||
      (left.PublicPort ?? 0) - (right.PublicPort ?? 0) ||
      compare(left.Type ?? '', right.Type ?? ''),
  );
  const runs: Run[] = [];
  for (const port of sorted) {
    const next = runOf(port);
    const previous = runs.find((run) => follows(run, next));
    if (previous) previous.length++;
    else runs.push(next);
  }
  return runs.map(runText).join(', ');
}

function runOf(port: ListedPort): Run {
  return {
    address: port.IP ?? '',
    protocol: port.Type ?? '',
    publicFirst: port.PublicPort ?? 0,
    privateFirst: port.PrivatePort ?? 0,
    length: 1,
  };
}

function follows(run: Run, next: Run): boolean {
  return (
    run.address === next.address &&
    run.protocol === next.protocol &&
    run.privateFirst + run.length === next.privateFirst &&
    (run.publicFirst === 0 ? next.publicFirst === 0 : run.publicFirst + run.length === next.publicFirst)
  );
}

function runText({ address, protocol, publicFirst, privateFirst, length }: Run): string {
  const range = (first: number) => (length === 1 ? `${first}` : `${first}-${first + length - 1}`);
  const target = `${range(privateFirst)}/${protocol}`;
  if (publicFirst === 0) return target;
  const host = address.includes(':') ? `[${address}]` : address;
  return `${host ? `${host}:` : ''}${range(publicFirst)}->${target}`;
}

function compare(left: string, right: string): number {
  return left < right ? -1 : left > right ? 1 : 0;
}
