/** Node has these functions, but @types/node does not declare them yet. */
declare module 'node:zlib' {
  /** Since Node 26.14. @param value the checksum of the data before. */
  function crc32c(data: string | NodeJS.ArrayBufferView, value?: number): number;
}
