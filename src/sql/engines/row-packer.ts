import { type RowShape, storageClass } from '../../protocol/row-writer.ts';
import type { Writer } from '../../protocol/words.ts';
import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import type { SqliteBuild } from './build.ts';
import { instantiate } from './small-modules.ts';
import { valueFlag } from './value-layout.ts';
import type { WasmMemory } from './wasm-memory.ts';

/** The memory that the packer shares with row-packer.wat, which has the same numbers. */
export const rowArea = {
  /** Results: how many rows were packed, and the bytes that they take. */
  rowCountAt: 0,
  lengthAt: 4,
  /** The type code of a value with flag 1 << f in column n is at 8n + f. Enough for the 2000 columns that SQLite allows. */
  codesAt: 8,
  codesBytes: 16_000,
  rowsAt: 16_008,
  /** A row of as many numbers fits, also behind rows that nearly fill a message. */
  rowsBytes: 32_768,
} as const;

export const rowAreaBytes = rowArea.rowsAt + rowArea.rowsBytes;

/** What `packRows` returns when it has reached its limit: nothing that sqlite3_step does. */
export const limitReached = resultCode.ok;

/** `packRows` of row-packer.wat; `onRow` is 0 or 1. */
export type PackRows = (
  statement: number,
  columnCount: number,
  onRow: number,
  area: number,
  limitBytes: number,
) => number;

/** Rows up to this size are copied word by word. */
const shortBytes = 512;

/** Packs rows inside an instance of SQLite: a call from JavaScript and a copy for each message, not for each row. */
export class RowPacker {
  readonly #memory: WasmMemory;
  readonly #packRows: PackRows;
  readonly #area: number;
  /** The one whose type codes are in the area. */
  #shape: RowShape | undefined;

  /** @param area memory of `rowAreaBytes` that is the packer's own */
  constructor(memory: WasmMemory, packRows: PackRows, area: number) {
    this.#memory = memory;
    this.#packRows = packRows;
    this.#area = area;
  }

  /** Rows of so many columns can be packed. */
  fits({ codes }: RowShape): boolean {
    return codes.length <= rowArea.codesBytes;
  }

  /**
   * Packs rows into the area, as `packRows` of row-packer.wat says; returns what that does. Runs SQLite's code, which may
   * end in a trap.
   */
  run(statement: number, shape: RowShape, onRow: boolean, limitBytes: number): number {
    if (shape !== this.#shape) this.#place(shape);
    return this.#packRows(statement, shape.columnCount, onRow ? 1 : 0, this.#area, limitBytes);
  }

  /** Appends what `run` has packed; returns the number of rows. */
  appendTo(to: Writer): number {
    const { view, bytes } = this.#memory;
    const length = view.getInt32(this.#area + rowArea.lengthAt, true);
    const at = to.take(length);
    const from = this.#area + rowArea.rowsAt;
    if (length > shortBytes) to.bytes.set(bytes.subarray(from, from + length), at);
    else {
      // A message is a whole number of words. This is cheaper than to make an array for a part of the memory.
      const target = to.view;
      for (let i = 0; i < length; i += 4) {
        target.setInt32(at + i, view.getInt32(from + i, true), true);
      }
    }
    return view.getInt32(this.#area + rowArea.rowCountAt, true);
  }

  #place(shape: RowShape): void {
    const { bytes } = this.#memory;
    const { columnCount, codes } = shape;
    const target = this.#area + rowArea.codesAt;
    for (let column = 0; column < columnCount; column++) {
      for (const [kind, bit] of bitOfKind) {
        bytes[target + 8 * column + bit] = codes[8 * column + kind] ?? 0;
      }
    }
    this.#shape = shape;
  }
}

/** A packer for an instance whose values lie `stride` bytes apart; undefined when its memory is exhausted. */
export function packerFor({ api, memory }: SqliteBuild, stride: number): RowPacker | undefined {
  const area = memory.allocate(rowAreaBytes);
  if (area === 0) return undefined;
  const { packRows } = instantiate('rowPacker', {
    memory: memory.shared,
    step: api.sqlite3_step,
    columnValue: api.sqlite3_column_value,
    stride,
  });
  return new RowPacker(memory, packRows as PackRows, area);
}

/** Storage classes, each with the number of the bit that is its flag. */
const bitOfKind = Object.entries(storageClass).map(
  ([name, kind]) => [kind, Math.log2(valueFlag[name as keyof typeof valueFlag])] as const,
);
