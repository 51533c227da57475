import { assert } from '../base/assert.ts';
import { encodeNote } from '../protocol/annotation.ts';
import {
  type Allocate,
  encodeFrames,
  pageBytes,
  withTransactionCount,
} from '../protocol/commands.ts';
import type { DeltaCodec } from '../protocol/page-delta.ts';
import type { UnencodedPart } from '../vfs/checkpoint/unencoded-part.ts';
import type { CapturedPage, SpeculativeTransaction } from '../vfs/files/paged-database.ts';
import { maxEntryPages } from '../vfs/page-store.ts';
import { deltaCommand } from './delta-command.ts';
import type { Replica } from './replica.ts';

/**
 * A large transaction is split into several log entries, called parts. This is the number of
 * reusable buffers that hold the pages of those parts. A buffer can only be reused once its part is
 * committed, so there must be more buffers than parts in flight (see proposals.ts).
 */
export const buffers = 8;

/**
 * The largest transaction that may share a log entry. A larger one gains next to nothing from that,
 * and readers of the log can tell it from others only in an entry of its own.
 */
export const maxSharedPages = 32;

/**
 * Transactions on their way into the log: either consecutive small ones merged into one entry, or a
 * single large one split into several entries (parts). Parts are encoded on demand, because
 * encoding them all at once would double the transaction's memory use.
 */
export class Outgoing {
  readonly replica: Replica;
  /** The name of the session that ran each transaction, for use in trace output. */
  readonly sessions: (string | undefined)[];
  /** The number of log entries needed. */
  readonly parts: number;
  /**
   * `sent` is the number of this transaction's log entries (parts) that have been queued for Raft
   * so far. `committed` is the number that Raft has committed.
   */
  sent = 0;
  committed = 0;
  /** The transactions, oldest first. */
  readonly #transactions: [SpeculativeTransaction, ...SpeculativeTransaction[]];
  /** The number of changed pages, counting a page once for each transaction that changed it. */
  #changedPages: number;
  readonly #encoded: Uint8Array | undefined;
  readonly #standsAlone: boolean;
  #pages: PreparedPages | undefined;
  /**
   * Reusable buffers for pages that are read back from disk. If a new one were allocated for each
   * log entry, they would pile up faster than V8's garbage collector frees them.
   */
  readonly #buffers: SharedArrayBuffer[] = [];

  /**
   * @param by the name of the session that ran the transaction, for use in trace output
   * @param encoded the transaction's log command, if another thread has already encoded it
   * @param standsAlone whether the transaction must not share its entry
   */
  constructor(
    replica: Replica,
    transaction: SpeculativeTransaction,
    by: string | undefined,
    encoded: Uint8Array | undefined,
    standsAlone = false,
  ) {
    this.replica = replica;
    this.sessions = [by];
    this.#transactions = [transaction];
    const { limits, takesParts } = replica.database.store;
    const { annotation, changedPages } = transaction;
    this.#changedPages = changedPages;
    this.#encoded = encoded;
    this.#standsAlone = standsAlone || encoded !== undefined || annotation?.standsAlone === true;
    const maxPages = takesParts ? limits.entryPages : maxEntryPages;
    const isWhole = encoded !== undefined || changedPages <= maxPages;
    this.parts = isWhole ? 1 : Math.ceil(changedPages / limits.entryPages);
  }

  /**
   * Merges the next transaction into this entry, so that every server applies both or neither.
   * Returns false if the transaction needs an entry of its own.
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

  /**
   * Returns whether this transaction may share a log entry with others. One that shrinks or deletes
   * the database may not. If a later transaction in the same entry grew the database again, other
   * servers would never see the truncation and would keep the old pages. Schema changes are
   * kept apart for the same reason as large transactions, and are too rare for that to cost anything.
   */
  #isShared(): boolean {
    const [{ changedPages, changesSchema, deletes, shrinks }] = this.#transactions;
    const isSmall = changedPages <= maxSharedPages;
    return isSmall && !this.#standsAlone && !shrinks && !deletes && !changesSchema;
  }

  /**
   * Returns the latest contents of each changed page, listed under the first transaction that
   * changed it.
   */
  #pagesNow(): readonly (readonly CapturedPage[])[] {
    const newest = new Map<number, CapturedPage>();
    const lists: CapturedPage[][] = [];
    for (const { pages } of this.#transactions) {
      lists.push(pages.filter(({ number }) => !newest.has(number)));
      for (const page of pages) newest.set(page.number, page);
    }
    return lists.map((list) => list.map((page) => newest.get(page.number) ?? page));
  }

  /**
   * Returns whether `nextPart` may be called. If not, the part's pages are being read from disk,
   * and `onReady` is called once they are loaded.
   */
  prepare(onReady: () => void): boolean {
    if (this.sent === this.parts) return true;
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
    // A failed read needs no handling here, because a disk error on the spill file, from which
    // these pages are read, already shuts down the server.
    runs.then(
      (read) => {
        pages.runs = read;
        onReady();
      },
      () => {},
    );
    return pages;
  }

  /**
   * Encodes the small transactions that were merged into this object as the command of a single log
   * entry.
   * @param codec undefined if the pages must be logged whole
   */
  command(allocate: Allocate, codec: DeltaCodec | undefined): Buffer {
    const isAnnotated = this.#transactions.every(
      ({ annotation }) => annotation?.note !== undefined,
    );
    return withTransactionCount(
      this.#encode(allocate, codec),
      this.#transactions.length,
      isAnnotated,
    );
  }

  #encode(allocate: Allocate, codec: DeltaCodec | undefined): Buffer {
    const { database } = this.replica;
    const [{ before, deletes }] = this.#transactions;
    if (codec !== undefined && !deletes && this.#changedPages <= database.store.limits.entryPages) {
      const delta = deltaCommand(database, before, this.#pagesNow(), codec, allocate);
      if (delta !== undefined) return delta;
    }
    const encoded = this.#encoded;
    if (encoded !== undefined) {
      return Buffer.from(encoded.buffer, encoded.byteOffset, encoded.length);
    }
    return encodeFrames(database.name, this.#pagesNow().flat(), allocate);
  }

  /** Encodes the command that must come just before the transaction's last entry, if it needs one. */
  note(allocate: Allocate): Buffer | undefined {
    const [{ annotation, database }] = this.#transactions;
    const note = annotation?.note;
    // A part has no room for the flag that replaces a blank note.
    if (note === undefined || (note.isBlank && this.parts === 1)) return undefined;
    return encodeNote(database.name, note.text, allocate);
  }

  /** Returns the next part of a large transaction. */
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
  /** Undefined while the pages are being read. */
  runs: UnencodedPart['runs'] | undefined;
}
