/**
 * The memory of a WebAssembly instance. Any call into the instance may grow the memory, and then every earlier `bytes` is
 * invalid: read `bytes` again after each call, and do not store it.
 */
export interface LinearMemory {
  /** The whole memory. */
  readonly bytes: Uint8Array;
  readUint32(pointer: number): number;
  writeInt32(pointer: number, value: number): void;
  /** Allocates with SQLite's allocator. Returns 0 when there is not enough memory. */
  allocate(sizeBytes: number): number;
  free(pointer: number): void;
}

/** The length of the C string at `pointer`, without the NUL at its end. */
export function cStringLength(bytes: Uint8Array, pointer: number): number {
  return bytes.indexOf(0, pointer) - pointer;
}

/** Decodes the C string at `pointer` as Latin-1: one character for each byte. */
export function latin1At(bytes: Uint8Array, pointer: number): string {
  const end = pointer + cStringLength(bytes, pointer);
  return Buffer.from(bytes.buffer, bytes.byteOffset + pointer, end - pointer).toString('latin1');
}
