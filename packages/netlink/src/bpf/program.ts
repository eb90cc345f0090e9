/** BPF programs for traffic control, which sees each packet of a link, and for cgroups, which see socket calls. */
import { closeSync } from 'node:fs';
import { hasCode, ignoring, SystemError } from '../errors.ts';
import { address } from '../kernel/libc.ts';
import { attempt, call, commands, decodeName, encodeName, programInfo } from './bpf.ts';
import { BpfMap } from './map.ts';

/** enum bpf_prog_type and, where there is one for the type, enum bpf_attach_type, linux/bpf.h */
export const programKinds = {
  'traffic-control': { type: 3, attachType: 0 },
  /** Run by connect(2), before the socket is connected. */
  connect4: { type: 18, attachType: 10 },
  connect6: { type: 18, attachType: 11 },
  /** Run when a datagram is sent to an address that the caller names. */
  sendmsg4: { type: 18, attachType: 14 },
  sendmsg6: { type: 18, attachType: 15 },
  /** Run when a datagram is received and the caller asks for its sender. */
  recvmsg4: { type: 18, attachType: 19 },
  recvmsg6: { type: 18, attachType: 20 },
  /** Run by getpeername(2). */
  peername4: { type: 18, attachType: 29 },
  peername6: { type: 18, attachType: 30 },
  /** Run when a socket is closed. */
  'socket-release': { type: 9, attachType: 34 },
  /** Run by `attachRawTracepoint`. */
  'raw-tracepoint': { type: 17, attachType: 0 },
} as const;
export type BpfProgramKind = keyof typeof programKinds;
/** MAX_USED_MAPS: limit of the verifier. */
const MAX_MAPS = 64;
/** sizeof(struct bpf_insn) */
export const INSTRUCTION_SIZE = 8;
/** Some helper functions of the kernel are reserved for programs with this license. */
const defaultLicense = 'GPL';
/** A signal interrupts the verifier. libbpf repeats the call as often (PROG_LOAD_ATTEMPTS). */
const LOAD_ATTEMPTS = 5;
/** Size of the verifier's log for a rejected program, in bytes. */
const LOG_BYTES = 1024 * 1024;
/** The end of the log has the reason. This many lines are part of the error message. */
const LOG_LINES_IN_MESSAGE = 12;
/** Space for headers that a program adds to the frame in a test run, in bytes. */
const TEST_OUTPUT_EXTRA = 512;

/** The kernel's verifier refused a program. */
export class BpfVerifierError extends SystemError {
  override readonly name: string = 'BpfVerifierError';
  /** The whole log of the verifier. */
  readonly log: string;

  constructor(operation: string, errno: number, log: string) {
    const lines = log.trimEnd().split('\n');
    const end = lines.slice(-LOG_LINES_IN_MESSAGE).join('\n');
    super(operation, errno, log === '' ? undefined : `the verifier says:\n${end}`);
    this.log = log;
  }
}

export interface BpfProgramSpec {
  readonly name: string;
  /** Instructions of 8 bytes each. They refer to maps by descriptor. */
  readonly instructions: Uint8Array;
  readonly license?: string;
  /** Default `traffic-control`. */
  readonly kind?: BpfProgramKind;
  /** Descriptor of a module's types. Calls of its functions have the offset 1. */
  readonly moduleFd?: number | undefined;
}

/** A loaded program. It exists until this object is disposed and the program is detached everywhere. */
export class BpfProgram implements Disposable {
  readonly fd: number;
  readonly name: string;
  /** Number of the program in the kernel. */
  readonly id: number;
  #open = true;

  /** @param fd is taken over. It is closed if reading the program's properties fails. */
  private constructor(fd: number) {
    this.fd = fd;
    try {
      const info = new Uint8Array(new ArrayBuffer(programInfo.size));
      call(commands.objectInfo, { fd, infoSize: info.length, info: info });
      const known = programInfo.decode(info);
      this.id = known.id;
      this.name = decodeName(known);
    } catch (error) {
      closeSync(fd);
      throw error;
    }
  }

  /**
   * Loads a program.
   * @throws BpfVerifierError with the verifier's log if the kernel refuses the program.
   */
  static load(spec: BpfProgramSpec): BpfProgram {
    const { name, license: licenseName = defaultLicense, kind = 'traffic-control' } = spec;
    const instructions = new Uint8Array(new ArrayBuffer(spec.instructions.length));
    instructions.set(spec.instructions);
    const license = cString(licenseName);
    const attributes = {
      type: programKinds[kind].type,
      expectedAttachType: programKinds[kind].attachType,
      instructionCount: instructions.length / INSTRUCTION_SIZE,
      instructions: instructions,
      license: license,
      ...encodeName(name),
      ...(spec.moduleFd !== undefined && { descriptors: new Uint8Array(Int32Array.of(0, spec.moduleFd).buffer) }),
    };
    for (let attempts = 1; attempts <= LOAD_ATTEMPTS; attempts++) {
      const { error, result } = attempt(commands.programLoad, attributes, name);
      if (error === undefined) return new BpfProgram(result);
      if (!hasCode(error, 'EAGAIN')) break;
    }
    // Load it again to get the log.
    const log = new Uint8Array(new ArrayBuffer(LOG_BYTES));
    const logged = { ...attributes, logLevel: 1, logSize: log.length, log: log };
    const again = attempt(commands.programLoad, logged, name);
    if (again.error === undefined) return new BpfProgram(again.result);
    throw new BpfVerifierError(again.error.operation, again.error.errno, textOf(log));
  }

  /** Opens a program by its ID. Returns undefined if it is gone. */
  static byId(id: number): BpfProgram | undefined {
    return ignoring(['ENOENT'], () => new BpfProgram(call(commands.programById, { id }, String(id)).result));
  }

  /** Opens the maps that the program uses, except those of unsupported types. The caller disposes of them. */
  maps(): BpfMap[] {
    const ids = new Uint32Array(new ArrayBuffer(MAX_MAPS * Uint32Array.BYTES_PER_ELEMENT));
    const info = programInfo.encode({ mapCount: MAX_MAPS, mapIds: address(new Uint8Array(ids.buffer)) });
    call(commands.objectInfo, { fd: this.fd, infoSize: info.length, info });
    using opened = new DisposableStack();
    const { mapCount } = programInfo.decode(info);
    const maps = [...ids.slice(0, mapCount)].flatMap((id) => opened.use(BpfMap.byId(id)) ?? []);
    opened.move();
    return maps;
  }

  /**
   * Runs the program once on a frame, without a link. Returns its verdict and the changed frame. Equivalent to `bpftool
   * prog run`.
   */
  test(frame: Uint8Array): { verdict: number; frame: Uint8Array } {
    const input = new Uint8Array(new ArrayBuffer(frame.length));
    input.set(frame);
    const output = new Uint8Array(new ArrayBuffer(frame.length + TEST_OUTPUT_EXTRA));
    const { answer } = call(
      commands.programTestRun,
      {
        programFd: this.fd,
        inputSize: input.length,
        outputSize: output.length,
        input: input,
        output: output,
        repeat: 1,
      },
      this.name,
    );
    return { verdict: answer.result | 0, frame: output.slice(0, answer.outputSize) };
  }

  /** Closes the descriptor. The program stays attached. Safe to call again. */
  [Symbol.dispose](): void {
    if (!this.#open) return;
    this.#open = false;
    closeSync(this.fd);
  }
}

function cString(text: string): Uint8Array {
  const bytes = new Uint8Array(new ArrayBuffer(Buffer.byteLength(text) + 1));
  bytes.set(Buffer.from(text));
  return bytes;
}

function textOf(bytes: Uint8Array): string {
  const end = bytes.indexOf(0);
  return Buffer.from(bytes.buffer, bytes.byteOffset, end < 0 ? bytes.length : end).toString('utf8');
}
