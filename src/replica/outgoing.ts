import { assert } from '../base/assert.ts';
import type { UnencodedPart } from '../pages/unencoded-part.ts';
import { type Allocate, encodeFrames, pageBytes } from '../protocol/commands.ts';
import type { CapturedPage, SpeculativeTransaction } from '../vfs/files/paged-database.ts';
import { largestEntryPages } from '../vfs/page-store.ts';
import type { Replica } from './replica.ts';

/** The buffer of a part serves another one when the part is committed. So there are more than parts on their way: see proposals.ts. */
const buffers = 8;

/**
 * Transactions on their way into the log: small ones that follow each other, as one entry, or a large transaction in parts. Parts are encoded
 * one by one, when their turn comes: all of them together would need as much memory as the pages.
 */
export class Outgoing {
  readonly replica: Replica;
  /** The session of each transaction, for the trace. */
  readonly sessions: (string | undefined)[];
  /** How many entries of the log it takes. */
  readonly parts: number;
  /** How many parts have their place in a batch, and how many entries are committed. */
  sent = 0;
  committed = 0;
  /** The oldest one first. */
  readonly #transactions: [SpeculativeTransaction, ...SpeculativeTransaction[]];
  /** How many pages the transactions have changed. A page counts once for each of them. */
  #changedPages: number;
  readonly #encoded: Uint8Array | undefined;
  #pages: PreparedPages | undefined;
  /** For pages from the disk. New memory for each part would grow faster than V8 collects it. */
  readonly #buffers: SharedArrayBuffer[] = [];

  /** @param encoded the command, if another thread has made it */
  constructor(
    replica: Replica,
    transaction: SpeculativeTransaction,
    by: string | undefined,
    encoded: Uint8Array | undefined,
  ) {
    this.replica = replica;
    this.sessions = [by];
    this.#transactions = [transaction];
    const { limits, takesParts } = replica.database.store;
    const { changedPages } = transaction;
    this.#changedPages = changedPages;
    this.#encoded = encoded;
    const mostPages = takesParts ? limits.entryPages : largestEntryPages;
    const isWhole = encoded !== undefined || changedPages <= mostPages;
    this.parts = isWhole ? 1 : Math.ceil(changedPages / limits.entryPages);
  }

  /**
   * Takes the next transaction into the same entry. All servers then have both or none. Returns false if the transaction needs an
   * entry of its own.
   */
  join(next: Outgoing): boolean {
    const changedPages = this.#changedPages + next.#changedPages;
    const fits = this.#isShared() && next.#isShared() && this.replica === next.replica;
    if (!fits || changedPages > this.replica.database.store.limits.entryPages) return false;
    this.#transactions.push(...next.#transactions);
    this.sessions.push(...next.sessions);
    this.#changedPages = changedPages;
    return true;
  }

  /** Whether other transactions may be in the same entry. A database that becomes smaller and larger again in one entry would keep old pages. */
  #isShared(): boolean {
    const [{ deletes, shrinks }] = this.#transactions;
    return this.parts === 1 && this.#encoded === undefined && !shrinks && !deletes;
  }

  /** The newest content of each page that the transactions have changed. */
  #pagesNow(): readonly CapturedPage[] {
    const [first, ...others] = this.#transactions;
    if (others.length === 0) return first.pages;
    const newest = new Map<number, CapturedPage>();
    for (const { pages } of this.#transactions) {
      for (const page of pages) newest.set(page.number, page);
    }
    return [...newest.values()];
  }

  /** Whether `nextPart` may be called. If not, its pages are read from the disk, and `onReady` is called when they are here. */
  prepare(onReady: () => void): boolean {
    if (this.parts === 1 || this.sent === this.parts) return true;
    this.#pages ??= this.#load(onReady);
    return this.#pages.runs !== undefined;
  }

  #load(onReady: () => void): PreparedPages {
    const { entryPages } = this.replica.database.store.limits;
    const buffer = (): SharedArrayBuffer => {
      const at = this.sent % buffers;
      this.#buffers[at] ??= new SharedArrayBuffer(entryPages * pageBytes);
      return this.#buffers[at];
    };
    const from = this.sent * entryPages;
    const { numbers, runs } = this.#transactions[0].runsFrom(from, entryPages, buffer);
    if (!(runs instanceof Promise)) return { numbers, runs };
    const pages: PreparedPages = { numbers, runs: undefined };
    // When the disk fails, the spill file ends the server.
    runs.then(
      (read) => {
        pages.runs = read;
        onReady();
      },
      () => {},
    );
    return pages;
  }

  /** The command of small transactions. */
  command(allocate: Allocate): Buffer {
    const encoded = this.#encoded;
    if (encoded !== undefined) {
      return Buffer.from(encoded.buffer, encoded.byteOffset, encoded.length);
    }
    return encodeFrames(this.replica.database.name, this.#pagesNow(), allocate);
  }

  /** The next part of a large transaction. */
  nextPart(): UnencodedPart {
    const number = this.sent++;
    const { name } = this.replica.database;
    const { numbers = [], runs } = this.#pages ?? {};
    assert(runs !== undefined, 'a part is prepared before it leaves');
    this.#pages = undefined;
    return { name, number, last: this.sent === this.parts, timeMs: 0, numbers, runs };
  }
}

/** The pages of the next part. */
interface PreparedPages {
  readonly numbers: UnencodedPart['numbers'];
  /** Undefined: they are being read. */
  runs: UnencodedPart['runs'] | undefined;
}
