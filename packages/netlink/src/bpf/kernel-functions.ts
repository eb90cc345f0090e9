/** Functions of the kernel that programs call by name (kfuncs). Their numbers differ between kernels. */
import { closeSync } from 'node:fs';
import { hasCode, ignoring } from '../errors.ts';
import { address, closeOnError } from '../kernel/libc.ts';
import { attempt, btfInfo, call, commands } from './bpf.ts';
import { Btf, BtfError } from './btf.ts';

/** MODULE_NAME_LEN */
const NAME_SIZE = 64;

export class KernelFunctions implements Disposable {
  /** Descriptor of the module's types. Undefined if the functions are built into the kernel. */
  readonly moduleFd: number | undefined;
  readonly #types: Pick<Btf, 'functionId'>;

  private constructor(types: Pick<Btf, 'functionId'>, moduleFd: number | undefined) {
    this.#types = types;
    this.moduleFd = moduleFd;
  }

  /** @param module has the functions. It must be loaded or built in. @throws BtfError, SystemError */
  static of(module: string): KernelFunctions {
    const kernel = Btf.ofKernel();
    const fd = openTypesOf(module);
    if (fd === undefined) return new KernelFunctions(kernel, undefined);
    return closeOnError(fd, () => new KernelFunctions(kernel.withModule(module), fd));
  }

  /** @throws BtfError if the kernel lacks it. */
  id(name: string): number {
    const id = this.#types.functionId(name);
    if (id === undefined) throw new BtfError(`this kernel has no function ${name} for BPF programs`);
    return id;
  }

  /** Call it once. */
  [Symbol.dispose](): void {
    if (this.moduleFd !== undefined) closeSync(this.moduleFd);
  }
}

function openTypesOf(module: string): number | undefined {
  for (let id = 0; ;) {
    const { error, answer } = attempt(commands.btfNextId, { id });
    if (hasCode(error, 'ENOENT')) return undefined;
    if (error !== undefined) throw error;
    id = answer.nextId;
    const fd = ignoring(['ENOENT'], () => call(commands.btfById, { id }, String(id)).result);
    if (fd === undefined) continue;
    if (closeOnError(fd, () => nameOf(fd)) === module) return fd;
    closeSync(fd);
  }
}

function nameOf(fd: number): string {
  const name = new Uint8Array(new ArrayBuffer(NAME_SIZE));
  const info = btfInfo.encode({ name: address(name), nameSize: name.length });
  call(commands.objectInfo, { fd, infoSize: info.length, info });
  return Buffer.from(name).toString('latin1', 0, name.indexOf(0));
}
