import { pageBytes } from '../../protocol/commands.ts';
import { DamagedDatabaseError, type Pages, type Wait } from './pages.ts';

// https://www.sqlite.org/fileformat2.html#the_database_header
const reservedBytesAt = 20;
const firstTrunkAt = 32;
const largestRootAt = 52;

/**
 * A buffer for a copy of one page. Pages must be copied because the page store may reuse their
 * memory on any other read.
 */
export class PageBuffer {
  /**
   * A pool of free buffers. Without it, allocating buffers would dominate the cost of finding the
   * changes of a small commit.
   */
  static readonly #spares: PageBuffer[] = [];
  readonly bytes = Buffer.alloc(pageBytes);
  readonly view = new DataView(this.bytes.buffer, this.bytes.byteOffset, pageBytes);

  static take(): PageBuffer {
    return PageBuffer.#spares.pop() ?? new PageBuffer();
  }

  /**
   * Returns the buffer to the pool. This is optional, and must not be done while a read into it may
   * be in flight.
   */
  recycle(): void {
    if (PageBuffer.#spares.length < 32) PageBuffer.#spares.push(this);
  }
}

/** One version of a database, together with its parsed header. */
export class DatabaseFile {
  readonly pageCount: number;
  /** The page size minus the reserved bytes at the end of each page. */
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
    buffer.recycle();
    return file;
  }

  /**
   * Reads a page into a buffer. The read may be asynchronous, so the calling generator must yield
   * the returned value before it uses the buffer.
   * @throws DamagedDatabaseError
   */
  read(page: number, into: PageBuffer): Wait {
    if (page < 1 || page > this.pageCount) throw new DamagedDatabaseError(`it has no page ${page}`);
    return this.#pages.copyPages([page], into.bytes, 0);
  }

  /**
   * Returns true for a pointer map page. In an auto_vacuum database these pages occur at fixed
   * intervals, and each holds a five-byte entry for every page up to the next pointer map page.
   */
  isPointerMap(page: number): boolean {
    return this.#hasPointerMap && (page - 2) % (Math.floor(this.usableBytes / 5) + 1) === 0;
  }

  /** Removes the pages on the freelist from `pages`. */
  *removeFreePages(pages: Set<number>): Generator<Wait, void> {
    const buffer = PageBuffer.take();
    let trunk = this.#firstTrunk;
    // Bound the loop, because a corrupt freelist could contain a cycle.
    for (let left = this.pageCount; trunk !== 0 && pages.size > 0 && left > 0; left--) {
      yield this.read(trunk, buffer);
      pages.delete(trunk);
      const count = Math.min(buffer.view.getUint32(4), pageBytes / 4 - 2);
      for (let at = 0; at < count; at++) pages.delete(buffer.view.getUint32(8 + 4 * at));
      trunk = buffer.view.getUint32(0);
    }
    buffer.recycle();
  }
}
