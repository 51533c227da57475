/**
 * The memory of a WebAssembly instance. Any call into the instance may grow the memory and
 * invalidate earlier values of `bytes`, so read it again after each call instead of storing it.
 */
export interface LinearMemory {
  /** The whole memory. */
  readonly bytes: Uint8Array;
  readUint32(pointer: number): number;
  writeInt32(pointer: number, value: number): void;
  /** Allocates with SQLite's allocator. Returns 0 if memory is exhausted. */
  allocate(sizeBytes: number): number;
}

/** Returns the length of the C string at `pointer`, excluding the terminating NUL. */
export function cStringLength(bytes: Uint8Array, pointer: number): number {
  // Most strings are names, for which a loop is faster than a call.
  for (let length = 0; length < 32; length++) if (bytes[pointer + length] === 0) return length;
  return bytes.indexOf(0, pointer) - pointer;
}

/** Up to this length, joining characters is faster than creating a `Buffer` to decode them. */
const maxJoinedLength = 12;

/** Decodes the C string at `pointer` as Latin-1. */
export function latin1At(bytes: Uint8Array, pointer: number): string {
  const end = pointer + cStringLength(bytes, pointer);
  if (end - pointer <= maxJoinedLength) {
    let text = '';
    for (let at = pointer; at < end; at++) text += String.fromCharCode(bytes[at] as number);
    return text;
  }
  return Buffer.from(bytes.buffer, bytes.byteOffset + pointer, end - pointer).toString('latin1');
}
