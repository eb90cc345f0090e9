/**
 * C structs of the kernel's ABI, declared as tables: field name → C type, in the order of the header.
 * Padding is declared as a field: nothing is inserted implicitly.
 */
import { endianness } from 'node:os';

/** Netlink uses the host's byte order. */
export const littleEndian = endianness() === 'LE';

/** `address` is a 16-byte union for IPv4 and IPv6 addresses, as raw bytes. */
const widths = { u8: 1, u16: 2, s16: 2, u32: 4, s32: 4, u64: 8, be16: 2, be32: 4, address: 16 } as const;
export type FieldType = keyof typeof widths;
type FieldValue<T extends FieldType> = T extends 'address' ? Uint8Array : T extends 'u64' ? bigint : number;
export type StructValue<F extends Record<string, FieldType>> = { [K in keyof F]: FieldValue<F[K]> };

export interface Struct<F extends Record<string, FieldType>> {
  /** sizeof */
  readonly size: number;
  /** Omitted fields are 0. */
  encode(value: Partial<StructValue<F>>): Uint8Array;
  /** Decodes the first `size` bytes. @throws RangeError if there are fewer. */
  decode(bytes: Uint8Array): StructValue<F>;
}

function put(view: DataView, offset: number, type: FieldType, value: number | bigint | Uint8Array): void {
  if (value instanceof Uint8Array) new Uint8Array(view.buffer, view.byteOffset + offset, widths[type]).set(value);
  else if (type === 'u64') view.setBigUint64(offset, BigInt(value), littleEndian);
  else if (type === 'u8') view.setUint8(offset, Number(value));
  else if (type === 'u16') view.setUint16(offset, Number(value), littleEndian);
  else if (type === 's16') view.setInt16(offset, Number(value), littleEndian);
  else if (type === 'u32') view.setUint32(offset, Number(value), littleEndian);
  else if (type === 's32') view.setInt32(offset, Number(value), littleEndian);
  else if (type === 'be16') view.setUint16(offset, Number(value), false);
  else view.setUint32(offset, Number(value), false);
}

function take(view: DataView, offset: number, type: FieldType): number | bigint | Uint8Array {
  if (type === 'address') return new Uint8Array(view.buffer, view.byteOffset + offset, widths[type]).slice();
  if (type === 'u64') return view.getBigUint64(offset, littleEndian);
  if (type === 'u8') return view.getUint8(offset);
  if (type === 'u16') return view.getUint16(offset, littleEndian);
  if (type === 's16') return view.getInt16(offset, littleEndian);
  if (type === 'u32') return view.getUint32(offset, littleEndian);
  if (type === 's32') return view.getInt32(offset, littleEndian);
  if (type === 'be16') return view.getUint16(offset, false);
  return view.getUint32(offset, false);
}

/** Declares a struct. */
export function struct<const F extends Record<string, FieldType>>(fields: F): Struct<F> {
  let size = 0;
  const layout = Object.entries(fields).map(([name, type]) => {
    const field = { name, type, offset: size };
    size += widths[type];
    return field;
  });
  return {
    size,
    encode(value) {
      const bytes = new Uint8Array(size);
      const view = new DataView(bytes.buffer);
      for (const { name, type, offset } of layout) {
        const given = value[name];
        if (given !== undefined) put(view, offset, type, given);
      }
      return bytes;
    },
    decode(bytes) {
      if (bytes.length < size) throw new RangeError(`struct of ${size} bytes in ${bytes.length} bytes`);
      const view = new DataView(bytes.buffer, bytes.byteOffset, size);
      const value: Record<string, number | bigint | Uint8Array> = {};
      for (const { name, type, offset } of layout) value[name] = take(view, offset, type);
      return value as StructValue<F>;
    },
  };
}
