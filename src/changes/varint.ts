// Seven bits in each byte, the highest first; the top bit says that another byte follows. A ninth byte has eight bits.

/** The length of the varint that begins here. */
export function varintBytes(bytes: Uint8Array, at: number): number {
  let length = 1;
  while (length < 9 && (bytes[at + length - 1] ?? 0) >= 0x80) length++;
  return length;
}

/** A size or a type. Exact up to seven bytes. */
export function readVarint(bytes: Uint8Array, at: number, length: number): number {
  let value = 0;
  for (let i = 0; i < length; i++) value = value * 128 + ((bytes[at + i] ?? 0) & 0x7f);
  return value;
}

/** A signed integer of 64 bits. The same value always has the same type. */
export function readRowid(bytes: Uint8Array, at: number, length: number): number | bigint {
  if (length <= 7) return readVarint(bytes, at, length);
  const high = (BigInt(readVarint(bytes, at, 7)) << 7n) | BigInt((bytes[at + 7] ?? 0) & 0x7f);
  return length === 8 ? high : BigInt.asIntN(64, (high << 8n) | BigInt(bytes[at + 8] ?? 0));
}
