// The parts of SQLite's file format that all readers and writers of b-trees share: page headers,
// varints and records. See https://www.sqlite.org/fileformat2.html#b_tree_pages
//
// Nothing here validates its input, because each caller has its own policy for corrupt pages.

export const databaseHeaderBytes = 100;

export const pageType = {
  interiorIndex: 2,
  interiorTable: 5,
  leafIndex: 10,
  leafTable: 13,
} as const;

/** The offsets of the fields in a page header. Only interior pages have `lastChild`. */
export const pageField = { cellCount: 3, contentStart: 5, lastChild: 8 } as const;

/** Returns the offset of a page's header. On page 1, it follows the database header. */
export function pageHeaderAt(pageNumber: number): number {
  return pageNumber === 1 ? databaseHeaderBytes : 0;
}

/** Returns the offset of the array of two-byte cell offsets that follows a page's header. */
export function cellPointersAt(header: number, isLeaf: boolean): number {
  return header + (isLeaf ? 8 : 12);
}

// A SQLite varint is big-endian, with seven data bits per byte and a continuation flag in the top
// bit. A ninth byte contributes all eight bits.

/** Returns the length of the varint at offset `at`. */
export function varintBytes(bytes: Uint8Array, at: number): number {
  let length = 1;
  while (length < 9 && (bytes[at + length - 1] ?? 0) >= 0x80) length++;
  return length;
}

/**
 * Reads a varint that holds a size or a record's serial type. The result is exact as long as the
 * varint is at most seven bytes long.
 */
export function readVarint(bytes: Uint8Array, at: number, length: number): number {
  let value = 0;
  for (let i = 0; i < length; i++) value = value * 128 + ((bytes[at + i] ?? 0) & 0x7f);
  return value;
}

/**
 * Reads a signed 64-bit varint, as a number if it is at most seven bytes long and as a bigint
 * otherwise. A given rowid therefore always has the same JavaScript type, so rowids can be compared
 * with `===`.
 */
export function readRowid(bytes: Uint8Array, at: number, length: number): number | bigint {
  if (length <= 7) return readVarint(bytes, at, length);
  const high = (BigInt(readVarint(bytes, at, 7)) << 7n) | BigInt((bytes[at + 7] ?? 0) & 0x7f);
  return length === 8 ? high : BigInt.asIntN(64, (high << 8n) | BigInt(bytes[at + 8] ?? 0));
}

/** Encodes an unsigned integer of up to 53 bits as a varint. */
export function encodeVarint(value: number): number[] {
  const bytes = [value % 128];
  for (let rest = Math.floor(value / 128); rest > 0; rest = Math.floor(rest / 128))
    bytes.unshift(0x80 | (rest % 128));
  return bytes;
}

/** https://www.sqlite.org/fileformat2.html#record_format */
export const serialType = { int64: 6, float: 7, zero: 8, one: 9, firstBlob: 12 } as const;

/** The sizes of the fixed-width serial types. */
const fixedBytes = [0, 1, 2, 3, 4, 6, 8, 8, 0, 0, 0, 0];

/** Reads a record field by field. `type`, `start` and `end` describe the current field. */
export class RecordReader {
  readonly bytes: Buffer;
  type = 0;
  start = 0;
  end: number;
  readonly #headerEnd: number;
  #nextType: number;

  /** @param at the offset of the record in `bytes` */
  constructor(bytes: Buffer, at: number) {
    const length = varintBytes(bytes, at);
    this.bytes = bytes;
    this.#nextType = at + length;
    this.#headerEnd = at + readVarint(bytes, at, length);
    this.end = this.#headerEnd;
  }

  get isText(): boolean {
    return this.type > serialType.firstBlob && this.type % 2 === 1;
  }

  /** Advances to the next field. Returns false after the last one. */
  next(): boolean {
    if (this.#nextType >= this.#headerEnd) return false;
    const length = varintBytes(this.bytes, this.#nextType);
    const type = readVarint(this.bytes, this.#nextType, length);
    this.#nextType += length;
    this.type = type;
    this.start = this.end;
    this.end +=
      type < serialType.firstBlob
        ? (fixedBytes[type] ?? 0)
        : Math.floor((type - serialType.firstBlob) / 2);
    return true;
  }

  /** Returns the current field's value if it is an integer. */
  integer(): bigint | undefined {
    const { bytes, type, start, end } = this;
    if (type === serialType.zero) return 0n;
    if (type === serialType.one) return 1n;
    if (type === serialType.int64) return bytes.readBigInt64BE(start);
    if (type === 0 || type > serialType.int64) return undefined;
    return BigInt(bytes.readIntBE(start, end - start));
  }

  /** Decodes the current field as Latin-1, up to `maxBytes` of it. */
  latin1(maxBytes = this.end - this.start): string {
    return this.bytes.toString('latin1', this.start, Math.min(this.end, this.start + maxBytes));
  }
}
