import type { WasmMemory } from './wasm-memory.ts';

/** The size of the preallocated buffer. Longer values are allocated on demand. */
const areaBytes = 65_536;

/** Copies SQL text and bound values into SQLite's memory for the next call. */
export class TextArea {
  readonly #memory: WasmMemory;
  readonly #area: number;
  /** The address of the last oversized value. It is freed when the next one is placed. */
  #large = 0;
  #placed: Uint8Array | undefined;
  #placedAt = 0;

  constructor(memory: WasmMemory) {
    this.#memory = memory;
    this.#area = memory.allocate(areaBytes + 1);
  }

  /**
   * Copies `bytes` and a terminating NUL, and returns the address of the byte at `offset`, or 0 if
   * memory is exhausted. The copy is valid until the next call.
   *
   * Multi-statement SQL takes one call per statement, with increasing offsets. Only the first call
   * copies it.
   */
  place(bytes: Uint8Array, offset: number): number {
    if (offset > 0 && bytes === this.#placed) return this.#placedAt + offset;
    this.#placed = undefined;
    const start = bytes.length <= areaBytes ? this.#area : this.#allocateLarge(bytes.length + 1);
    if (start === 0) return 0;
    const target = this.#memory.bytes;
    target.set(bytes, start);
    target[start + bytes.length] = 0;
    this.#placed = bytes;
    this.#placedAt = start;
    return start + offset;
  }

  #allocateLarge(sizeBytes: number): number {
    if (this.#large !== 0) this.#memory.free(this.#large);
    this.#large = this.#memory.allocate(sizeBytes);
    return this.#large;
  }
}
