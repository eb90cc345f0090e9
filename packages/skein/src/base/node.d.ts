/** What Node has, and @types/node still lacks. */
declare module 'node:zlib' {
  /** Since Node 26.14. @param value the checksum of the data before. */
  function crc32c(data: string | NodeJS.ArrayBufferView, value?: number): number;
}
