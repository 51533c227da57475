import { assert } from '../../base/assert.ts';
import { BtreePage } from './btree-page.ts';
import { type DatabaseFile, PageBuffer } from './database-file.ts';
import { DamagedDatabaseError, type Wait } from './pages.ts';

/** SQLite's limit on b-tree depth. A deeper tree must contain a cycle. */
const maxLevels = 20;

interface Level {
  readonly page: BtreePage;
  /**
   * The cursor's position within the page. In a leaf, this is the cell index. In an interior page,
   * child pointers and cells alternate: even positions are children and odd positions are cells.
   */
  position: number;
}

/**
 * Traverses a b-tree in key order. The cursor is positioned either at a subtree, which the caller
 * can enter or skip, or on a cell that holds a record.
 */
export class Cursor {
  /** The root page of the current subtree, or 0 if the cursor is not at a subtree. */
  subtree: number;
  /** The page that holds the current cell, if the cursor is on one. */
  cell: BtreePage | undefined;
  readonly #file: DatabaseFile;
  readonly #parents: Uint32Array | undefined;
  readonly #levels: Level[] = [];
  #level: Level | undefined;
  #record: Buffer | undefined;
  /**
   * The pages entered and the record bytes passed so far. Neither exceeds the size of the file,
   * unless pages or cells are referenced more than once, which could make a traversal endless.
   */
  #enteredPages = 0;
  #recordBytes = 0;

  /**
   * @param root the root page, or 0 for an empty tree
   * @param parents receives the parent of each page that the cursor encounters. The parent of an
   * overflow page is its predecessor in the chain
   */
  constructor(file: DatabaseFile, root: number, parents?: Uint32Array) {
    this.#file = file;
    this.subtree = root;
    this.#parents = parents;
  }

  get isAtEnd(): boolean {
    return this.subtree === 0 && this.cell === undefined;
  }

  /** The number of pages above the current subtree. */
  get depth(): number {
    return this.#levels.length;
  }

  /** Descends to the first child or cell of the current subtree. */
  *enter(): Generator<Wait, BtreePage> {
    if (this.depth >= maxLevels) throw new DamagedDatabaseError('a b-tree contains a cycle');
    if (++this.#enteredPages > this.#file.pageCount) throw largerThanFile();
    const buffer = PageBuffer.take();
    yield this.#file.read(this.subtree, buffer);
    const page = new BtreePage(this.subtree, buffer, this.#file.usableBytes);
    this.#level = { page, position: 0 };
    this.#levels.push(this.#level);
    if (!this.#arrive(this.#level)) this.next();
    return page;
  }

  /** Advances past the current subtree or cell. */
  next(): void {
    this.#record = undefined;
    for (let level = this.#level; level !== undefined; level = this.#level) {
      level.position += level.page.hasRowids && !level.page.isLeaf ? 2 : 1;
      if (this.#arrive(level)) return;
      level.page.buffer.recycle();
      this.#levels.pop();
      this.#level = this.#levels.at(-1);
    }
    this.subtree = 0;
    this.cell = undefined;
  }

  /**
   * The current cell's record, valid until the cursor moves. Undefined if the record has overflow
   * pages, in which case use `readRecord`.
   */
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
    const { usableBytes } = this.#file;
    if (cell.recordBytes > 2 ** 31) {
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
    buffer.recycle();
    this.#record = record;
    return record;
  }

  /**
   * Loads the cell or child at the level's position. Returns false if the position is past the end
   * of the page.
   */
  #arrive({ page, position }: Level): boolean {
    if (position >= (page.isLeaf ? page.cellCount : 2 * page.cellCount + 1)) return false;
    if (page.isLeaf || (position & 1) === 1) {
      page.readCell(page.isLeaf ? position : position >> 1);
      this.#recordBytes += page.recordBytes;
      if (this.#recordBytes > this.#file.pageCount * this.#file.usableBytes) throw largerThanFile();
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

function largerThanFile(): DamagedDatabaseError {
  return new DamagedDatabaseError('a b-tree is larger than the file');
}
