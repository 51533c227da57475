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
