/** Remembers that the swarm's user has chosen VXLAN. A host that has lost its address may reach no manager to ask. */
import { join } from 'node:path';
import { namesIn, removeDurably, writeDurablySync } from '../../base/state/index.ts';

const fileName = 'chosen-vxlan';

export class VxlanMark {
  readonly #directory: string;

  /** @param directory of the agent. */
  constructor(directory: string) {
    this.#directory = directory;
  }

  get isSet(): boolean {
    return namesIn(this.#directory).includes(fileName);
  }

  store(isSet: boolean): void {
    if (isSet === this.isSet) return;
    const path = join(this.#directory, fileName);
    if (isSet) writeDurablySync(path, '');
    else removeDurably(path);
  }
}
