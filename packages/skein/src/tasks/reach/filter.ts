/** Turns an expression of pcap-filter(7) into classic BPF, which the kernel of the task's node runs. */
import { execFile } from 'node:child_process';
import { pcapFileHeader } from '@skein/netlink';
import { hasCode, invalid, SkeinError } from '../../base/index.ts';
import { type Filter, filterShape, maximumInstructions } from './protocol.ts';

const compileTimeoutMs = 10_000;
const maximumCharacters = 8_192;

/** linux/filter.h. A load from these offsets returns a fact about the packet. */
const [load, jumpIfEqual, exit] = [0x20, 0x15, 0x06];
const facts = { packetType: 0xffff_f004, hardwareType: 0xffff_f01c } as const;
/** linux/if_arp.h and linux/if_packet.h */
const [ethernet, loopback, outgoing] = [1, 772, 4];

const step = (code: number, value: number, jumpTrue = 0, jumpFalse = 0) => ({ code, jumpTrue, jumpFalse, value });

/** @returns the filter, without links that have no Ethernet header, and without the second copy of each packet on `lo`. */
export const onEthernetOnce = (filter: Filter): Filter => [
  step(load, facts.hardwareType),
  step(jumpIfEqual, ethernet, 4, 0),
  step(jumpIfEqual, loopback, 0, 2),
  step(load, facts.packetType),
  step(jumpIfEqual, outgoing, 0, 1),
  step(exit, 0),
  ...filter,
];

/**
 * tcpdump compiles it in a process of its own, because libpcap blocks while it looks up names.
 * @throws SkeinError InvalidArgument with tcpdump's reason, FailedPrecondition without tcpdump.
 */
export async function compileFilter(expression: string, signal: AbortSignal): Promise<Filter> {
  if (expression.trim() === '') return [step(exit, 0xffff_ffff)];
  if (expression.length > maximumCharacters || expression.includes('\0'))
    throw invalid(`invalid filter: use text of at most ${maximumCharacters} characters`);
  const refusal = (reason: string) => invalid(`invalid filter ${JSON.stringify(expression)}: ${reason}`);
  const listing = await new Promise<string>((resolve, reject) => {
    const options = { signal, timeout: compileTimeoutMs, env: { PATH: process.env.PATH, LC_ALL: 'C' } };
    const tcpdump = execFile('tcpdump', ['-ddd', '-r', '-', '--', expression], options, (error, stdout, stderr) => {
      if (!error) return resolve(stdout);
      if (hasCode(error, 'ENOENT'))
        return reject(new SkeinError('FailedPrecondition', 'a filter needs tcpdump on the manager: install it there'));
      if (error.killed) return reject(refusal(`tcpdump did not compile it within ${compileTimeoutMs / 1000} s`));
      reject(refusal(`${/^tcpdump: (.*)/m.exec(stderr)?.[1] ?? error.message} (see "man pcap-filter")`));
    });
    // An empty file says that the packets are Ethernet frames. The exit code tells why a write has failed.
    tcpdump.stdin?.on('error', () => {}).end(pcapFileHeader());
  });
  const lines = listing.trim().split('\n').slice(1);
  if (lines.length > maximumInstructions) throw refusal('it is too long for the kernel');
  return filterShape.parse(
    lines.map((line) => {
      const [code, jumpTrue, jumpFalse, value] = line.split(' ').map(Number);
      return { code, jumpTrue, jumpFalse, value };
    }),
  );
}
