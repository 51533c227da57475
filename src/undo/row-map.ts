import type { SqlValue } from '../changes/diff/change.ts';
import type { RowFile } from './row-file.ts';

/** Numbered rows in a `RowFile`, with a hash index. A row takes about 20 bytes of memory. */
export class RowMap {
  size = 0;
  readonly #file: RowFile;
  #positions = new Float64Array(8);
  #hashes = new Int32Array(8);
  /** An open-addressed table of row numbers plus one, which is at most half full. */
  #slots = new Int32Array(16);

  constructor(file: RowFile) {
    this.#file = file;
  }

  /** Returns the number of the last row that was given this key. */
  find(key: string): number | undefined {
    const found = this.#slots[this.#slotOf(key, hashOf(key))];
    return found ? found - 1 : undefined;
  }

  at(number: number): SqlValue[] {
    const row = this.#file.read(this.#positions[number] ?? 0);
    row.pop();
    return row;
  }

  get(key: string): SqlValue[] | undefined {
    const number = this.find(key);
    return number === undefined ? undefined : this.at(number);
  }

  /**
   * Stores a row, and returns its number.
   * @param number the row to replace, which must have the same key. By default, a row is added
   */
  put(key: string, row: readonly SqlValue[], number = this.size++): number {
    if (number === this.#positions.length) this.#grow();
    const hash = hashOf(key);
    this.#positions[number] = this.#file.append([...row, key]);
    this.#hashes[number] = hash;
    this.#slots[this.#slotOf(key, hash)] = number + 1;
    return number;
  }

  #slotOf(key: string, hash: number): number {
    const mask = this.#slots.length - 1;
    for (let slot = hash & mask; ; slot = (slot + 1) & mask) {
      const number = (this.#slots[slot] ?? 0) - 1;
      if (number < 0) return slot;
      if (this.#hashes[number] !== hash) continue;
      if (this.#file.read(this.#positions[number] ?? 0).at(-1) === key) return slot;
    }
  }

  #grow(): void {
    const [positions, hashes, slots] = [this.#positions, this.#hashes, this.#slots];
    this.#positions = new Float64Array(2 * positions.length);
    this.#positions.set(positions);
    this.#hashes = new Int32Array(2 * hashes.length);
    this.#hashes.set(hashes);
    this.#slots = new Int32Array(2 * slots.length);
    const mask = this.#slots.length - 1;
    for (const entry of slots) {
      if (entry === 0) continue;
      let slot = (hashes[entry - 1] ?? 0) & mask;
      while (this.#slots[slot] !== 0) slot = (slot + 1) & mask;
      this.#slots[slot] = entry;
    }
  }
}

/** FNV-1a, with the high bits folded into the low ones, which select the slot. */
function hashOf(key: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193);
  return hash ^ (hash >>> 15);
}
