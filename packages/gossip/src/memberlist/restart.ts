/** A node announces its restart with a mark at the end of its metadata. Other implementations pass it on unread. */
const MARK = Buffer.from('\0restart');

export const withRestartMark = (meta: Uint8Array): Uint8Array => Buffer.concat([meta, MARK]);

export const hasRestartMark = (meta: Uint8Array): boolean => MARK.equals(meta.subarray(-MARK.length));

export const withoutRestartMark = (meta: Uint8Array): Uint8Array =>
  hasRestartMark(meta) ? meta.subarray(0, -MARK.length) : meta;
