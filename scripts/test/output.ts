/** Copies the output of tests to a new file, so that a failure can be studied after a later run has passed. */
import { appendFileSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Writable } from 'node:stream';
import { stripVTControlCharacters } from 'node:util';

export class Output extends Writable {
  readonly path: string;
  readonly #live: Writable | undefined;

  /** @param live also gets the output, as it comes. */
  constructor(root: string, name: string, live?: Writable) {
    super();
    const folder = join(root, 'test-output');
    const time = new Date().toISOString().replaceAll(/[:-]/g, '');
    this.path = join(folder, `${time}-${process.pid}-${name.replaceAll('/', '-')}.log`);
    this.#live = live;
    mkdirSync(folder, { recursive: true });
    writeFileSync(this.path, '', { flag: 'wx' });
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    appendFileSync(this.path, stripVTControlCharacters(chunk.toString()));
    this.#live?.write(chunk);
    done();
  }

  discard(): void {
    rmSync(this.path);
  }
}
