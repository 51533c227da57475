import { type RowShape, storageClass } from '../../protocol/row-writer.ts';
import type { Writer } from '../../protocol/words.ts';
import { resultCode } from '../../vfs/files/sqlite-codes.ts';
import type { SqliteBuild } from './build.ts';
import { instantiate } from './small-modules.ts';
import { valueFlag } from './value-layout.ts';
import type { WasmMemory } from './wasm-memory.ts';

/** The layout of the memory shared with row-packer.wat, which must use the same constants. */
export const rowArea = {
  /** The outputs: the number of rows packed, and their size in bytes. */
  rowCountAt: 0,
  lengthAt: 4,
  /**
   * A lookup table of wire type codes. The code for a value in column n whose type flag (see
   * `valueFlag`) is 1 << f is at offset 8n + f. The table has room for SQLite's maximum of 2000
   * columns, at 8 bytes each.
   */
  codesAt: 8,
  codesBytes: 16_000,
  rowsAt: 16_008,
  /**
   * The space for the packed rows. It is large enough to hold a nearly full message plus one more
   * row of 2000 numbers.
   */
  rowsBytes: 32_768,
} as const;

export const rowAreaBytes = rowArea.rowsAt + rowArea.rowsBytes;

/** The value that `packRows` returns on reaching its size limit. sqlite3_step never returns it. */
export const limitReached = resultCode.ok;

/** The signature of `packRows` in row-packer.wat. `onRow` is 0 or 1. */
export type PackRows = (
  statement: number,
  columnCount: number,
  onRow: number,
  area: number,
  limitBytes: number,
) => number;

/**
 * Packed rows that total no more than this many bytes are copied into the message in a loop, four
 * bytes at a time, rather than with one native call.
 */
const shortBytes = 512;

/**
 * Packs rows inside the SQLite instance, so that there is one call from JavaScript and one copy per
 * message rather than per row.
 */
export class RowPacker {
  readonly #memory: WasmMemory;
  readonly #packRows: PackRows;
  readonly #area: number;
  /** The row shape whose type codes are currently stored in the shared area. */
  #shape: RowShape | undefined;

  /** @param area the address of `rowAreaBytes` of memory reserved for the packer */
  constructor(memory: WasmMemory, packRows: PackRows, area: number) {
    this.#memory = memory;
    this.#packRows = packRows;
    this.#area = area;
  }

  /** Returns whether rows with this many columns can be packed. */
  fits({ codes }: RowShape): boolean {
    return codes.length <= rowArea.codesBytes;
  }

  /**
   * Packs rows into the shared area. See `packRows` in row-packer.wat for the behavior and the
   * return value. This runs SQLite's code, which may trap.
   */
  run(statement: number, shape: RowShape, onRow: boolean, limitBytes: number): number {
    if (shape !== this.#shape) this.#place(shape);
    return this.#packRows(statement, shape.columnCount, onRow ? 1 : 0, this.#area, limitBytes);
  }

  /** Appends the rows that `run` packed, and returns how many there are. */
  appendTo(to: Writer): number {
    const { view, bytes } = this.#memory;
    const length = view.getInt32(this.#area + rowArea.lengthAt, true);
    const at = to.take(length);
    const from = this.#area + rowArea.rowsAt;
    if (length > shortBytes) to.bytes.set(bytes.subarray(from, from + length), at);
    else {
      // Copy in a loop, which is cheaper than creating a subarray. A message is a whole number of
      // words, so no bytes are left over.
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

/**
 * Creates a packer for an instance whose values are `stride` bytes apart. Returns undefined if the
 * instance is out of memory.
 */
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

/** Pairs each storage class with the bit position of its flag. */
const bitOfKind = Object.entries(storageClass).map(
  ([name, kind]) => [kind, Math.log2(valueFlag[name as keyof typeof valueFlag])] as const,
);
