import type { WasmMemory } from './wasm-memory.ts';

/** The size of the preallocated buffer. Longer values are allocated on demand. */
const areaBytes = 65_536;

/** Copies SQL text and bound values into SQLite's memory for the next call. */
export class TextArea {
  readonly #memory: WasmMemory;
  readonly #area: number;
  /** The address of the last oversized value. It is freed when the next one is placed. */
  #large = 0;
  /** The bytes that `#area` and `#large` hold. */
  #inArea: Uint8Array | undefined;
  #inLarge: Uint8Array | undefined;

  constructor(memory: WasmMemory) {
    this.#memory = memory;
    this.#area = memory.allocate(areaBytes + 1);
  }

  /**
   * Copies `bytes` and a terminating NUL, and returns the address of the byte at `offset`, or 0 if
   * memory is exhausted. The copy is valid until the next call.
   *
   * Multi-statement SQL takes one call per statement, with increasing offsets. It is not copied for
   * each, even if it is long and short values are bound in between.
   */
  place(bytes: Uint8Array, offset: number): number {
    const isLarge = bytes.length > areaBytes;
    if (offset > 0 && bytes === (isLarge ? this.#inLarge : this.#inArea))
      return (isLarge ? this.#large : this.#area) + offset;
    const start = isLarge ? this.#allocateLarge(bytes.length + 1) : this.#area;
    if (start === 0) return 0;
    const target = this.#memory.bytes;
    target.set(bytes, start);
    target[start + bytes.length] = 0;
    // Keep no reference to a large value, which would pin its whole request.
    if (isLarge) this.#inLarge = offset > 0 ? bytes : undefined;
    else this.#inArea = bytes;
    return start + offset;
  }

  #allocateLarge(sizeBytes: number): number {
    this.#inLarge = undefined;
    if (this.#large !== 0) this.#memory.free(this.#large);
    this.#large = this.#memory.allocate(sizeBytes);
    return this.#large;
  }
}
