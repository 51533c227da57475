// Looks up and changes single rows in the b-tree of an internal database. Pages are split but never
// merged or freed, so every page after the first is part of the table. SQLite treats an empty leaf
// below the root as corrupt, so such a leaf keeps a placeholder, which is a row of NULLs.

import {
  cellPointersAt,
  pageField,
  pageType,
  RecordReader,
  readVarint,
  varintBytes,
} from '../base/btree-format.ts';
import { pageBytes } from '../protocol/commands.ts';
import type { ReadPage } from '../vfs/table-reader.ts';
import {
  type Child,
  type ChildPointer,
  interiorPagesOf,
  leafCell,
  rootPage,
  withCells,
} from './table-file.ts';
import { type TextRow, textsOf } from './text-table.ts';

/** The largest number that a varint of seven bytes can hold. */
const maxRowid = 2 ** 49 - 1;

/** SQLite treats a deeper b-tree as corrupt. */
const maxDepth = 20;

/** The space for cells and their pointers in a leaf. */
const leafBytes = pageBytes - cellPointersAt(0, true);
const pointerBytes = 2;

/** A rowid with its new row, or with undefined if the row is deleted. */
type RowChange = readonly [rowid: number, row: TextRow | undefined];

type Cell = readonly [rowid: number, bytes: Buffer];

/** Returns the row with this rowid, if there is one. */
export function findRow(read: ReadPage, rowid: number): TextRow | undefined {
  let page = TreePage.of(read(rootPage));
  for (let depth = 0; page?.isLeaf === false && depth < maxDepth; depth++)
    page = TreePage.of(read(page.childAt(page.search(rowid))));
  if (page?.isLeaf !== true) return undefined;
  const at = page.search(rowid);
  return at < page.cellCount && page.rowidAt(at) === rowid ? page.rowAt(at) : undefined;
}

/** Returns the rows in a page, which has none unless it is a leaf. */
export function rowsIn(bytes: Uint8Array | undefined): TextRow[] {
  const page = TreePage.of(bytes);
  if (page?.isLeaf !== true) return [];
  return Array.from({ length: page.cellCount }, (_, at) => page.rowAt(at)).filter(
    (row) => row !== undefined,
  );
}

/** Builds the pages that differ after these changes. The new ones follow page `pageCount`. */
export function changeRows(
  read: ReadPage,
  pageCount: number,
  changes: ReadonlyMap<number, TextRow | undefined>,
): { readonly pages: Map<number, Buffer>; readonly pageCount: number } {
  const pages = new Map<number, Buffer>();
  let lastPage = pageCount;
  const place = ({ lastRowid, page }: Child, number = ++lastPage): ChildPointer => {
    pages.set(number, page);
    return { number, lastRowid };
  };

  /** Returns the pages that replace a page whose rowids end at `bound`, or none if it stays. */
  const replace = (number: number, bound: number, own: readonly RowChange[]): Child[] => {
    const page = TreePage.of(read(number));
    if (page === undefined || page.isLeaf) {
      const cells = cellsAfter(page?.cells() ?? [], own);
      if (cells.length === 0 && number !== rootPage) cells.push([bound, leafCell(bound, [null])]);
      return leavesOf(cells, bound);
    }
    // Only a split needs the other children, so they are not decoded before that.
    const splits = new Map<number, ChildPointer[]>();
    for (let next = 0; next < own.length; ) {
      const first = next;
      const child = page.pointerAt(page.search(own[first]?.[0] ?? 0), bound);
      do next++;
      while ((own[next]?.[0] ?? Number.POSITIVE_INFINITY) <= child.lastRowid);
      const placed = replace(child.number, child.lastRowid, own.slice(first, next)).map(
        (piece, at) => place(piece, at === 0 ? child.number : undefined),
      );
      if (placed.length > 1) splits.set(child.number, placed);
    }
    if (splits.size === 0) return [];
    return interiorPagesOf(page.children(bound).flatMap((one) => splits.get(one.number) ?? [one]));
  };

  const sorted = [...changes].sort(([one], [other]) => one - other);
  let level = replace(rootPage, maxRowid, sorted);
  while (level.length > 1) level = interiorPagesOf(level.map((piece) => place(piece)));
  for (const root of level) place(root, rootPage);
  return { pages, pageCount: lastPage };
}

function cellsAfter(cells: readonly Cell[], changes: readonly RowChange[]): Cell[] {
  const after = new Map(cells);
  for (const [rowid, row] of changes) {
    if (row === undefined) after.delete(rowid);
    else after.set(rowid, leafCell(rowid, row));
  }
  return [...after].sort(([one], [other]) => one - other);
}

/** Distributes cells evenly over as few leaves as will hold them. Even no cells make one leaf. */
function leavesOf(cells: readonly Cell[], bound: number): Child[] {
  const totalBytes = cells.reduce((sum, [, bytes]) => sum + pointerBytes + bytes.length, 0);
  const shareBytes = totalBytes / Math.ceil(totalBytes / leafBytes);
  const leaves: Child[] = [];
  let taken: Buffer[] = [];
  let usedBytes = 0;
  const endLeaf = (lastRowid: number): void => {
    leaves.push({ page: withCells(Buffer.alloc(pageBytes), 0, taken), lastRowid });
    taken = [];
    usedBytes = 0;
  };
  for (const [rowid, bytes] of cells) {
    const neededBytes = pointerBytes + bytes.length;
    if (usedBytes >= shareBytes || usedBytes + neededBytes > leafBytes) endLeaf(rowid - 1);
    taken.push(bytes);
    usedBytes += neededBytes;
  }
  endLeaf(bound);
  return leaves;
}

/** Reads a page of the table in place. */
class TreePage {
  readonly isLeaf: boolean;
  readonly cellCount: number;
  readonly #bytes: Buffer;

  /** Returns undefined for anything but a page of a table. */
  static of(bytes: Uint8Array | undefined): TreePage | undefined {
    if (bytes?.[0] !== pageType.leafTable && bytes?.[0] !== pageType.interiorTable)
      return undefined;
    return new TreePage(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length));
  }

  private constructor(bytes: Buffer) {
    this.#bytes = bytes;
    this.isLeaf = bytes[0] === pageType.leafTable;
    this.cellCount = bytes.readUInt16BE(pageField.cellCount);
  }

  /** Returns the position of the first cell with at least this rowid, or else `cellCount`. */
  search(rowid: number): number {
    let [low, high] = [0, this.cellCount];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.rowidAt(middle) < rowid) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  rowidAt(at: number): number {
    return this.#varintAt(this.#rowidOffset(at));
  }

  /** The child at position `cellCount` is the last one, which has no cell. */
  childAt(at: number): number {
    return this.#bytes.readUInt32BE(
      at < this.cellCount ? this.#cellOffset(at) : pageField.lastChild,
    );
  }

  children(bound: number): ChildPointer[] {
    return Array.from({ length: this.cellCount + 1 }, (_, at) => this.pointerAt(at, bound));
  }

  pointerAt(at: number, bound: number): ChildPointer {
    return { number: this.childAt(at), lastRowid: at < this.cellCount ? this.rowidAt(at) : bound };
  }

  /** Returns undefined for a placeholder. */
  rowAt(at: number): TextRow | undefined {
    const row = textsOf(new RecordReader(this.#bytes, this.#recordOffset(at)));
    return row.length === 0 ? undefined : row;
  }

  /** Returns a leaf's cells without the placeholder. They are valid as long as the page is. */
  cells(): Cell[] {
    if (this.cellCount === 1 && this.rowAt(0) === undefined) return [];
    return Array.from({ length: this.cellCount }, (_, at) => {
      const start = this.#cellOffset(at);
      const end = this.#recordOffset(at) + this.#varintAt(start);
      return [this.rowidAt(at), this.#bytes.subarray(start, end)];
    });
  }

  #cellOffset(at: number): number {
    return this.#bytes.readUInt16BE(cellPointersAt(0, this.isLeaf) + pointerBytes * at);
  }

  /** The rowid follows the record's size in a leaf, and the child's number in an interior page. */
  #rowidOffset(at: number): number {
    const cell = this.#cellOffset(at);
    return cell + (this.isLeaf ? varintBytes(this.#bytes, cell) : 4);
  }

  #recordOffset(at: number): number {
    const rowid = this.#rowidOffset(at);
    return rowid + varintBytes(this.#bytes, rowid);
  }

  #varintAt(offset: number): number {
    return readVarint(this.#bytes, offset, varintBytes(this.#bytes, offset));
  }
}
