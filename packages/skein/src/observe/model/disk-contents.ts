/** What takes the room on the data root's file system, as plain JSON. Nodes of different versions exchange it. */

export type DiskConsumer = { readonly bytes: number } & (
  | { readonly kind: 'log'; readonly name: string; readonly path: string; readonly isRotated: boolean }
  /** `other`: a file or directory in the data root that is not Skein's. */
  | { readonly kind: 'container' | 'volume' | 'other'; readonly name: string }
  /** `rest`: Skein's other files. `outside`: everything else on the file system. */
  | { readonly kind: 'unused images' | 'used images' | 'build cache' | 'rest' | 'outside' }
);

export type DiskContents = {
  /** The data root. */
  readonly path: string;
  /** The largest first. None while they are unknown. */
  readonly consumers: readonly DiskConsumer[];
  /** Why they are unknown. */
  readonly problem?: string;
  /** The setting `disk-cleanup`. */
  readonly cleansUp: boolean;
};
