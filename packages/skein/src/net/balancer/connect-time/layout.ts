/**
 * The version of the maps' layout. A daemon adopts these maps from an earlier one.
 *
 * The kernel knows only names and sizes of maps, so the version is part of the names. A daemon never opens the maps of another
 * layout, not even one that was released before layouts had versions.
 */

/** The host format (base/state/format.ts) in which keys or values last changed. An older daemon refuses that format when it starts. */
export const mapLayout = 2;
/** Names have no suffix up to this layout. In layout 1, `services` has smaller values, which begin with the same field. */
const lastPlainLayout = 2;

export const mapNames = ['services', 'tasks', 'connections', 'flows', 'senders', 'callers'] as const;
export type MapName = (typeof mapNames)[number];

/** @returns the name of a map in connect-time.bpf.c and in the kernel: `services`, `services_3`. */
export const kernelName = (name: MapName, layout: number = mapLayout): string =>
  layout <= lastPlainLayout ? name : `${name}_${layout}`;
