import { pageBytes } from '../protocol/commands.ts';
import { DamagedDatabaseError, type Pages, type Wait } from './pages.ts';

// https://www.sqlite.org/fileformat2.html#the_database_header
const reservedBytesAt = 20;
const firstTrunkAt = 32;
const largestRootAt = 52;

/** Room for the copy of a page. Pages are copied because the store may reuse their memory whenever another page is read. */
export class PageBuffer {
  /** Allocating the buffers would cost more than all else in a small commit. */
  static readonly #spares: PageBuffer[] = [];
  readonly bytes = Buffer.alloc(pageBytes);
  readonly view = new DataView(this.bytes.buffer, this.bytes.byteOffset, pageBytes);

  static take(): PageBuffer {
    return PageBuffer.#spares.pop() ?? new PageBuffer();
  }

  /** Optional. Never call it while a read into the buffer may be under way. */
  giveBack(): void {
    if (PageBuffer.#spares.length < 32) PageBuffer.#spares.push(this);
  }
}

/** One version of a database, with what its header says. */
export class DatabaseFile {
  readonly pageCount: number;
  /** A page without the bytes that are reserved at its end. */
  readonly usableBytes: number;
  readonly #pages: Pages;
  readonly #firstTrunk: number;
  readonly #hasPointerMap: boolean;

  private constructor(pages: Pages, header: DataView) {
    this.#pages = pages;
    this.pageCount = pages.pageCount;
    this.usableBytes = pageBytes - header.getUint8(reservedBytesAt);
    this.#firstTrunk = header.getUint32(firstTrunkAt);
    this.#hasPointerMap = header.getUint32(largestRootAt) !== 0;
  }

  static *open(pages: Pages): Generator<Wait, DatabaseFile> {
    const buffer = PageBuffer.take();
    const wait = pages.copyPages([1], buffer.bytes, 0);
    if (wait !== undefined) yield wait;
    const file = new DatabaseFile(pages, buffer.view);
    buffer.giveBack();
    return file;
  }

  /** Yield the result before you look at the buffer. @throws DamagedDatabaseError */
  read(page: number, into: PageBuffer): Wait {
    if (page < 1 || page > this.pageCount) throw new DamagedDatabaseError(`it has no page ${page}`);
    return this.#pages.copyPages([page], into.bytes, 0);
  }

  /** With auto_vacuum, pages at fixed places have five bytes for each page up to the next such place. */
  isPointerMap(page: number): boolean {
    return this.#hasPointerMap && (page - 2) % (Math.floor(this.usableBytes / 5) + 1) === 0;
  }

  /** Removes the free pages from a set. */
  *removeFreePages(pages: Set<number>): Generator<Wait, void> {
    const buffer = PageBuffer.take();
    let trunk = this.#firstTrunk;
    // A damaged list could lead in a circle.
    for (let left = this.pageCount; trunk !== 0 && pages.size > 0 && left > 0; left--) {
      yield this.read(trunk, buffer);
      pages.delete(trunk);
      const count = Math.min(buffer.view.getUint32(4), pageBytes / 4 - 2);
      for (let at = 0; at < count; at++) pages.delete(buffer.view.getUint32(8 + 4 * at));
      trunk = buffer.view.getUint32(0);
    }
    buffer.giveBack();
  }
}
