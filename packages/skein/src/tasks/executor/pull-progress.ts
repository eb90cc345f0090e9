import { humanSize } from '../../base/text/size.ts';
import type { PullProgress } from '../../runtime/container/types.ts';

/** Sums up the progress lines of a pull. */
export class PullSum {
  /** By layer. Its size is unknown until its download begins. BOUNDED by the image's layers. */
  readonly #layers = new Map<string, { current: number; total: number; isDone: boolean }>();

  add({ status, id = '', progressDetail: { current = 0, total = 0 } = {} }: PullProgress): void {
    if (status === 'Pulling fs layer' || status === 'Downloading')
      this.#layers.set(id, { current, total, isDone: false });
    const layer = this.#layers.get(id);
    if (layer && status === 'Download complete') Object.assign(layer, { current: layer.total, isDone: true });
  }

  /** '' before the first layer. */
  get text(): string {
    const layers = [...this.#layers.values()];
    if (layers.length === 0) return '';
    const sum = (key: 'current' | 'total'): string =>
      humanSize(
        layers.reduce((all, layer) => all + layer[key], 0),
        3,
      );
    if (layers.every(({ isDone }) => isDone)) return `unpacking ${sum('total')}`;
    const isKnown = layers.every(({ total, isDone }) => total > 0 || isDone);
    return `${sum('current')} of ${isKnown ? '' : 'at least '}${sum('total')}`;
  }
}
