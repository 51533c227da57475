import {
  cellPointersAt,
  pageField,
  pageHeaderAt,
  pageType,
  readRowid,
  readVarint,
  varintBytes,
} from '../../base/btree-format.ts';
import type { PageBuffer } from './database-file.ts';
import { DamagedDatabaseError } from './pages.ts';

// https://www.sqlite.org/fileformat2.html#b_tree_pages
//
// A rowid table stores its rows only in leaves. An index or WITHOUT ROWID table also stores records
// in interior pages, between the child pointers. A record that is too large for its cell spills
// into a chain of overflow pages, each of which starts with the number of the next.

const pageTypes: readonly number[] = Object.values(pageType);

/** A b-tree page. The cell fields describe the cell that `readCell` last parsed. */
export class BtreePage {
  readonly number: number;
  readonly buffer: PageBuffer;
  readonly isLeaf: boolean;
  readonly hasRowids: boolean;
  readonly cellCount: number;
  rowid: number | bigint = 0;
  recordBytes = 0;
  /** The byte range of the part of the record that is stored on this page. */
  localStart = 0;
  localEnd = 0;
  /** The first overflow page, or 0. */
  overflow = 0;
  readonly #usableBytes: number;
  readonly #header: number;
  readonly #pointers: number;
  readonly #maxLocalBytes: number;

  /** @throws DamagedDatabaseError */
  constructor(number: number, buffer: PageBuffer, usableBytes: number) {
    this.number = number;
    this.buffer = buffer;
    this.#usableBytes = usableBytes;
    this.#header = pageHeaderAt(number);
    const type = buffer.view.getUint8(this.#header);
    this.isLeaf = type === pageType.leafTable || type === pageType.leafIndex;
    this.hasRowids = type === pageType.leafTable || type === pageType.interiorTable;
    this.cellCount = buffer.view.getUint16(this.#header + pageField.cellCount);
    this.#pointers = cellPointersAt(this.#header, this.isLeaf);
    this.#maxLocalBytes = this.hasRowids ? usableBytes - 35 : this.#share(64);
    if (!pageTypes.includes(type) || this.#pointers + 2 * this.cellCount > usableBytes) {
      throw new DamagedDatabaseError(`page ${number} is not a b-tree page`);
    }
  }

  /**
   * Returns the left child of cell `index`, or the rightmost child if `index` equals `cellCount`.
   */
  child(index: number): number {
    const at = index === this.cellCount ? this.#header + pageField.lastChild : this.#cellAt(index);
    const child = this.buffer.view.getUint32(at);
    if (child < 2) throw this.#damagedCell();
    return child;
  }

  readCell(index: number): void {
    const { bytes, view } = this.buffer;
    let at = this.#cellAt(index) + (this.isLeaf ? 0 : 4);
    if (this.isLeaf || !this.hasRowids) {
      const length = varintBytes(bytes, at);
      this.recordBytes = readVarint(bytes, at, length);
      at += length;
    }
    if (this.hasRowids) {
      const length = varintBytes(bytes, at);
      this.rowid = readRowid(bytes, at, length);
      at += length;
    }
    const overflows = this.recordBytes > this.#maxLocalBytes;
    this.localStart = at;
    this.localEnd = at + (overflows ? this.#localBytes() : this.recordBytes);
    if (this.localEnd + (overflows ? 4 : 0) > this.#usableBytes) throw this.#damagedCell();
    this.overflow = overflows ? view.getUint32(this.localEnd) : 0;
  }

  /**
   * Returns true if this page's current cell equals the current cell of `other`. The contents of
   * overflow pages are not compared.
   */
  hasSameCell(other: BtreePage): boolean {
    if (this.rowid !== other.rowid || this.recordBytes !== other.recordBytes) return false;
    if (this.overflow !== other.overflow || this.#usableBytes !== other.#usableBytes) return false;
    const ours = this.buffer.view;
    const theirs = other.buffer.view;
    const shift = other.localStart - this.localStart;
    const end = this.localEnd;
    let at = this.localStart;
    while (at + 4 <= end && ours.getInt32(at, true) === theirs.getInt32(at + shift, true)) at += 4;
    while (at < end && ours.getUint8(at) === theirs.getUint8(at + shift)) at++;
    return at === end;
  }

  #cellAt(index: number): number {
    const at = this.buffer.view.getUint16(this.#pointers + 2 * index);
    if (at + 4 > this.#usableBytes) throw this.#damagedCell();
    return at;
  }

  /**
   * Returns the number of bytes of the record that are stored on this page rather than in overflow
   * pages. SQLite chooses the split so that the last overflow page is full, provided that the
   * remainder fits in the cell.
   */
  #localBytes(): number {
    const min = this.#share(32);
    const rest = min + ((this.recordBytes - min) % (this.#usableBytes - 4));
    return rest <= this.#maxLocalBytes ? rest : min;
  }

  #share(of255: number): number {
    return Math.floor(((this.#usableBytes - 12) * of255) / 255) - 23;
  }

  #damagedCell(): DamagedDatabaseError {
    return new DamagedDatabaseError(`page ${this.number} has a damaged cell`);
  }
}
