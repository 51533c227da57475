import { assert } from '../base/assert.ts';
import { BtreePage } from './btree-page.ts';
import { type DatabaseFile, PageBuffer } from './database-file.ts';
import { DamagedDatabaseError, type Wait } from './pages.ts';

/** SQLite's own limit. A deeper tree leads in a circle. */
const mostLevels = 20;

interface Level {
  readonly page: BtreePage;
  /** In a leaf the index of a cell. In an interior page even positions are children, and odd ones the cells between them. */
  position: number;
}

/** Goes through a b-tree in the order of its keys. It stands before a subtree, which can be entered or skipped, or on a cell with a record. */
export class Cursor {
  /** The top page of the subtree before which the cursor stands, or 0. */
  subtree: number;
  /** The page on whose present cell the cursor stands. */
  cell: BtreePage | undefined;
  readonly #file: DatabaseFile;
  readonly #parents: Uint32Array | undefined;
  readonly #levels: Level[] = [];
  #level: Level | undefined;
  #record: Buffer | undefined;

  /**
   * @param root 0 stands for an empty tree
   * @param parents gets the parent of each page that the cursor comes across. That of an overflow page is the page before it
   */
  constructor(file: DatabaseFile, root: number, parents?: Uint32Array) {
    this.#file = file;
    this.subtree = root;
    this.#parents = parents;
  }

  get isAtEnd(): boolean {
    return this.subtree === 0 && this.cell === undefined;
  }

  /** How many pages lie above the subtree. */
  get depth(): number {
    return this.#levels.length;
  }

  /** Goes to the first child or cell of the subtree. */
  *enter(): Generator<Wait, BtreePage> {
    if (this.depth >= mostLevels) throw new DamagedDatabaseError('a b-tree leads in a circle');
    const buffer = PageBuffer.take();
    yield this.#file.read(this.subtree, buffer);
    const page = new BtreePage(this.subtree, buffer, this.#file.usableBytes);
    this.#level = { page, position: 0 };
    this.#levels.push(this.#level);
    if (!this.#arrive(this.#level)) this.next();
    return page;
  }

  /** Skips the subtree, or leaves the cell. */
  next(): void {
    this.#record = undefined;
    for (let level = this.#level; level !== undefined; level = this.#level) {
      level.position += level.page.hasRowids && !level.page.isLeaf ? 2 : 1;
      if (this.#arrive(level)) return;
      level.page.buffer.giveBack();
      this.#levels.pop();
      this.#level = this.#levels.at(-1);
    }
    this.subtree = 0;
    this.cell = undefined;
  }

  /** The record of the cell, valid until the cursor moves. Undefined: it has overflow pages, so use `readRecord`. */
  get record(): Buffer | undefined {
    const { cell } = this;
    if (this.#record === undefined && cell?.overflow === 0) {
      this.#record = cell.buffer.bytes.subarray(cell.localStart, cell.localEnd);
    }
    return this.#record;
  }

  *readRecord(): Generator<Wait, Buffer> {
    const { cell } = this;
    assert(cell !== undefined, 'a record is read from a cell');
    const { usableBytes, pageCount } = this.#file;
    if (cell.recordBytes > Math.min(usableBytes * pageCount, 2 ** 31)) {
      throw new DamagedDatabaseError(`page ${cell.number} has a record that is too long`);
    }
    const record = Buffer.allocUnsafe(cell.recordBytes);
    const buffer = PageBuffer.take();
    let filled = cell.buffer.bytes.copy(record, 0, cell.localStart, cell.localEnd);
    for (let parent = cell.number, page = cell.overflow; filled < record.length; ) {
      yield this.#file.read(page, buffer);
      this.#note(page, parent);
      filled += buffer.bytes.copy(record, filled, 4, usableBytes);
      parent = page;
      page = buffer.view.getUint32(0);
    }
    buffer.giveBack();
    this.#record = record;
    return record;
  }

  /** False: the position lies behind the end of the page. */
  #arrive({ page, position }: Level): boolean {
    if (position >= (page.isLeaf ? page.cellCount : 2 * page.cellCount + 1)) return false;
    if (page.isLeaf || (position & 1) === 1) {
      page.readCell(page.isLeaf ? position : position >> 1);
      this.subtree = 0;
      this.cell = page;
      if (page.overflow !== 0) this.#note(page.overflow, page.number);
    } else {
      this.subtree = page.child(position >> 1);
      this.cell = undefined;
      this.#note(this.subtree, page.number);
    }
    return true;
  }

  #note(page: number, parent: number): void {
    if (this.#parents !== undefined) this.#parents[page] = parent;
  }
}
