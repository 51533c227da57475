import { BtreePage } from '../../../changes/diff/btree-page.ts';
import type { SqlValue } from '../../../changes/diff/change.ts';
import { PageBuffer } from '../../../changes/diff/database-file.ts';
import { DamagedDatabaseError } from '../../../changes/diff/pages.ts';
import { valuesOf } from '../../../changes/diff/record.ts';
import { pageBytes } from '../../../protocol/commands.ts';
import type { AssembledDatabase } from './assembled-database.ts';

const reservedBytesAt = 20;

/**
 * Returns the tables and indexes whose b-trees lead to a lost or malformed page. If that is true of
 * `sqlite_schema`, others may be missing from the list.
 */
export function incompleteTables(database: AssembledDatabase): string[] {
  const lost = new Set(database.pagesThatAre('lost'));
  const walker = new TreeWalker(database, lost);
  const schema: SqlValue[][] = [];
  const names = walker.isWhole(1, (record) => schema.push(valuesOf(record)))
    ? []
    : ['sqlite_schema'];
  for (const record of schema) {
    const [, name, , root] = record;
    if (typeof root === 'bigint' && root > 0 && !walker.isWhole(Number(root)))
      names.push(String(name));
  }
  return names;
}

class TreeWalker {
  readonly #database: AssembledDatabase;
  /** The pages that are lost, or that have been visited and so cannot belong to another place. */
  readonly #unusable: Set<number>;
  readonly #usableBytes: number;
  readonly #buffer = new PageBuffer();

  constructor(database: AssembledDatabase, lost: Set<number>) {
    this.#database = database;
    this.#unusable = lost;
    this.#usableBytes = pageBytes - database.read(1).readUInt8(reservedBytesAt);
  }

  /** @param visit called with each record that is complete */
  isWhole(root: number, visit?: (record: Buffer) => void): boolean {
    let isWhole = true;
    const pending = [root];
    for (let number = pending.pop(); number !== undefined; number = pending.pop()) {
      try {
        this.#buffer.bytes.set(this.#read(number));
        const page = new BtreePage(number, this.#buffer, this.#usableBytes);
        for (let at = page.cellCount; at >= 0 && !page.isLeaf; at--) pending.push(page.child(at));
        for (let at = 0; at < page.cellCount && (page.isLeaf || !page.hasRowids); at++) {
          const pieces = this.#recordAt(page, at);
          visit?.(Buffer.concat(pieces));
        }
      } catch (error) {
        if (!(error instanceof DamagedDatabaseError || error instanceof RangeError)) throw error;
        isWhole = false;
      }
    }
    return isWhole;
  }

  #recordAt(page: BtreePage, at: number): Buffer[] {
    page.readCell(at);
    const pieces: Buffer[] = [page.buffer.bytes.subarray(page.localStart, page.localEnd)];
    let next = page.overflow;
    for (let left = page.recordBytes - (page.localEnd - page.localStart); left > 0; ) {
      const overflow = this.#read(next);
      pieces.push(overflow.subarray(4, Math.min(4 + left, this.#usableBytes)));
      left -= this.#usableBytes - 4;
      next = overflow.readUInt32BE(0);
    }
    return pieces;
  }

  #read(number: number): Buffer {
    if (number < 1 || number > this.#database.pageCount || this.#unusable.has(number)) {
      throw new DamagedDatabaseError(`page ${number} is lost`);
    }
    this.#unusable.add(number);
    return this.#database.read(number);
  }
}
