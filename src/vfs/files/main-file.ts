import { assert, assertSession } from '../../base/assert.ts';
import { copyBytes } from '../../base/copy-bytes.ts';
import type { Annotation } from '../../protocol/annotation.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { LostPageError, PageFault, unlessLost } from '../backing/page-source.ts';
import { changeCounterAt, hasPointerMap, presentToSqlite } from '../page-one.ts';
import { isMappedAsFree } from '../pointer-map.ts';
import { readablePageOne } from '../versions/readable-page-one.ts';
import { TouchedPages } from '../versions/touched-pages.ts';
import type { Version } from '../versions/version.ts';
import { VisiblePages } from '../versions/visible-pages.ts';
import { WriteTransaction } from '../versions/write-transaction.ts';
import type { PagedDatabase, SpeculativeTransaction, WriteRefusal } from './paged-database.ts';
import { lockLevel, resultCode } from './sqlite-codes.ts';

/**
 * `shouldStop` is polled on every 256th page read, namely when the read counter ANDed with this
 * mask is 0.
 */
const readsPerCheck = 0xff;

/**
 * A concurrent transaction (BEGIN CONCURRENT), which writes to a private version of the database
 * without holding the write lock. Before it can commit, `continueOnHead` must move it onto the
 * newest version of the database.
 */
export interface Concurrent {
  /**
   * Returns the transaction's snapshot. The snapshot is taken on first use, from the version that
   * is committed at that time.
   */
  version(): Version;
  /**
   * The number of pages that the transaction has written, or undefined if it has not started
   * writing.
   */
  readonly changedPages: number | undefined;
}

/**
 * What a client's statement asks of the database. `removes` stands for deleting, dropping and
 * vacuuming, `adds` for any other write, and `none` for the rest.
 */
export type WriteIntent = 'none' | 'removes' | 'adds';

/**
 * The main database file of one SQL connection, which SQLite sees as a file with a rollback
 * journal. Reads are served from the version that the current transaction has pinned, and written
 * pages are collected in a `WriteTransaction`.
 *
 * Methods that return a number return an SQLite result code.
 */
export class MainFile {
  readonly database: PagedDatabase;
  /**
   * Whether the next transaction sees the newest version (the head), which may be uncommitted,
   * instead of the committed one.
   */
  startsOnHead = false;
  /** If set, the next transaction sees this version, whatever `startsOnHead` says. */
  startsOn: Version | undefined;
  /**
   * The `Version.schemaEpoch` of the schema that SQLite has cached. The connection sets it when it
   * empties that cache, and it becomes undefined if SQLite reads a version of another epoch.
   */
  schemaEpoch: number | undefined;
  /**
   * The number of the newest database version that any transaction on this connection has read
   * since the caller last reset this field to 0.
   */
  newestRead = 0;
  /**
   * The transactions that SQLite has committed. The caller dequeues them and proposes them to Raft.
   */
  readonly captured: SpeculativeTransaction[] = [];
  /** Set when a transaction commits. The caller clears it before each statement. */
  hasCommitted = false;
  /** Set when a read is interrupted. The caller clears it before each statement. */
  hasInterrupted = false;
  /** Describes each transaction that commits. See `WriteRecorder`. */
  annotator: { annotate(): Annotation } | undefined;
  /**
   * If true, requests for the write lock are denied, so that no statement of any kind can modify
   * the database.
   */
  readOnly = false;
  /** See `Connection.guardWrites`. */
  isLockedOut: (() => boolean) | undefined;
  /**
   * If true, a page that is not in memory interrupts the statement. Otherwise the thread blocks on
   * the disk read.
   */
  interruptsOnPageFault = false;
  /**
   * The slot of the page whose fault interrupted the last statement, or 0 if there was none. The
   * caller resets it.
   */
  faultedSlot = 0;
  /** Polled periodically while a statement reads. Returning true interrupts the statement. */
  shouldStop: (() => boolean) | undefined;
  /**
   * Set this before `sqlite_dbpage` reads, when SQLite's cache holds no free page. The end of a write
   * transaction clears it.
   */
  readsFreePages = false;
  /** True if the database had `auto_vacuum` when SQLite last read its header. */
  #hasPointerMap = false;
  #visible: VisiblePages<PagedDatabase> | undefined;
  #appearsEmpty = false;
  #touched: TouchedPages | undefined;
  /** True if SQLite's page cache must be invalidated before the next transaction. */
  #dropsCache = false;
  #isConcurrent = false;
  /**
   * The snapshot of the concurrent transaction. It stays pinned even when SQLite releases its own
   * lock.
   */
  #snapshot: Version | undefined;
  #reads = 0;
  #readsFromFile = 0;
  #refusal: WriteRefusal | undefined;
  /** The intent of the write transaction's statements taken together. */
  #intent: WriteIntent = 'none';
  #level: number = lockLevel.none;
  #version: Version | undefined;
  #transaction: WriteTransaction | undefined;
  /**
   * True if the write transaction was discarded because leadership was lost. Every call then fails
   * until SQLite releases its lock.
   */
  #failed = false;

  constructor(database: PagedDatabase) {
    this.database = database;
    this.schemaEpoch = database.head.schemaEpoch;
  }

  /** The version that a transaction would see if SQLite started one now. */
  get nextVersion(): Version {
    const { database } = this;
    if (this.#isConcurrent) return this.#snapshot ?? database.committed;
    return this.startsOn ?? (this.startsOnHead ? database.startVersion : database.committed);
  }

  /** True if no transaction is open. */
  get idle(): boolean {
    return this.#level === lockLevel.none;
  }

  /** The snapshot of the open transaction, or undefined if there is none. */
  get version(): Version | undefined {
    return this.#version;
  }

  /** True if this file holds the database's write lock. */
  get writing(): boolean {
    return this.#transaction !== undefined && !this.#isConcurrent;
  }

  /** The open write transaction, if any. */
  get transaction(): WriteTransaction | undefined {
    return this.#transaction;
  }

  /**
   * The set in which the pages that this connection reads and writes are recorded, or undefined if
   * they are not being tracked. See `Connection.trackPages`.
   */
  get touched(): TouchedPages | undefined {
    return this.#touched;
  }

  trackPages(touched: TouchedPages | undefined): void {
    this.#touched = touched;
    // Invalidate SQLite's page cache, because reads served from that cache would not be tracked.
    if (touched !== undefined) this.#dropsCache = true;
  }

  /** Call this before each of a client's statements runs. `max-size` is lenient with removals. */
  noteIntent(intent: WriteIntent): void {
    if (this.#transaction === undefined || this.#intent === 'none' || intent === 'adds')
      this.#intent = intent;
  }

  get isConcurrent(): boolean {
    return this.#isConcurrent;
  }

  /** The open concurrent transaction, if any. */
  get concurrent(): Concurrent | undefined {
    if (!this.#isConcurrent) return undefined;
    return { version: () => this.#ownVersion(), changedPages: this.#transaction?.changedPages };
  }

  /** Makes the next transaction concurrent, and starts tracking the pages that it touches. */
  beginConcurrent(): void {
    assertSession(this.idle, 'no transaction is open');
    this.#isConcurrent = true;
    this.trackPages(new TouchedPages());
  }

  /**
   * Converts the concurrent transaction to an ordinary one on the newest version (the head). The
   * caller must hold the write lock, and must have verified that none of the pages that the
   * transaction touched has changed. SQLite's cache and journal are then exactly as if the
   * transaction had started on the head.
   */
  continueOnHead(): void {
    const { database } = this;
    assert(database.writer === undefined, 'the caller has the write lock');
    // If the head is a different version, invalidate SQLite's page cache before the next
    // transaction. SQLite validates that cache by comparing change counters. The counter that it
    // writes for this transaction is derived from the old version's, so it may equal that of some
    // other version, for which SQLite would then wrongly reuse the cached pages.
    if (this.#version !== database.head) this.#dropsCache = true;
    this.#unpin();
    this.#pin(database.head);
    if (this.#transaction !== undefined) this.#transaction.base = database.head;
    database.writer = this.#transaction;
    this.endConcurrent();
  }

  /** Call this when SQLite has ended the transaction. */
  endConcurrent(): void {
    if (!this.#isConcurrent) return;
    if (this.#snapshot !== undefined) this.database.unpin(this.#snapshot);
    this.#isConcurrent = false;
    this.#snapshot = undefined;
    this.#touched = undefined;
  }

  #ownVersion(): Version {
    if (this.#snapshot === undefined) {
      this.#snapshot = this.database.committed;
      this.database.pin(this.#snapshot);
    }
    return this.#snapshot;
  }

  /**
   * Runs `work` while SQLite sees a file without pages, so that the outcome cannot depend on the
   * database's contents. To SQLite, it then looks as if another process had filled the file.
   */
  whileEmpty(work: () => void): void {
    this.#appearsEmpty = true;
    try {
      work();
    } finally {
      this.#appearsEmpty = false;
    }
  }

  read(memory: Uint8Array, pointer: number, length: number, offset: number): number {
    if (this.#lost()) return resultCode.leadershipLost;
    if (this.#dropsCache && offset === changeCounterAt) {
      // Return a bogus change counter to invalidate SQLite's page cache. SQLite reads the counter
      // at the start of every transaction, and keeps its cache only if the value is the one that it
      // last saw.
      this.#dropsCache = false;
      memory.fill(0, pointer, pointer + length);
      return resultCode.ok;
    }
    // Check for interrupts here, because a single VM step can read every page of a table, as
    // count(*) and DROP TABLE do. Always check after a disk read, which is slow.
    const { readsFromFile } = this.database.store.memory;
    const hasWaited = readsFromFile !== this.#readsFromFile;
    this.#readsFromFile = readsFromFile;
    if ((hasWaited || (++this.#reads & readsPerCheck) === 0) && this.shouldStop?.() === true) {
      this.hasInterrupted = true;
      return resultCode.interrupt;
    }
    if (length > pageBytes) return this.#readLargePage(memory, pointer, length, offset);
    try {
      return this.#readPage(memory, pointer, length, offset);
    } catch (error) {
      if (error instanceof LostPageError) return resultCode.ioErrorRead;
      if (!(error instanceof PageFault)) throw error;
      this.faultedSlot = error.slot;
      this.hasInterrupted = true;
      return resultCode.interrupt;
    }
  }

  #readPage(memory: Uint8Array, pointer: number, length: number, offset: number): number {
    // Fall back to the committed version if no transaction has pinned one. This happens when SQLite
    // opens the file, because it reads the header without taking a lock. It takes that header only
    // as a hint, so a database that has lost it can still be opened, and then replaced.
    const version = this.#version ?? this.database.committed;
    const isOpening = this.#version === undefined && offset === 0;
    const number = Math.floor(offset / pageBytes) + 1;
    this.#touched?.add(number);
    const own = this.#transaction?.page(number);
    const isBlank = this.#appearsEmpty || (isOpening && !readablePageOne(this.database, version));
    const mayWait = !this.interruptsOnPageFault;
    const content = isBlank ? undefined : (own ?? this.#page(number, version, mayWait));
    if (content === undefined) {
      memory.fill(0, pointer, pointer + length);
      return resultCode.shortRead;
    }
    const from = offset - (number - 1) * pageBytes;
    if (length === pageBytes) copyBytes(content, memory, pointer);
    else for (let i = 0; i < length; i++) memory[pointer + i] = content[from + i] ?? 0;
    if (number === 1) {
      const counter = own === undefined ? version.counter : undefined;
      presentToSqlite(memory, pointer, from, length, counter);
      this.#hasPointerMap = hasPointerMap(content);
    }
    return resultCode.ok;
  }

  /**
   * SQLite reads a page that an earlier transaction has freed in two cases: for `sqlite_dbpage`, and
   * under `auto_vacuum`, which makes trunk pages of leaves without clearing them. Their contents would
   * end up in the unused bytes of live pages. All other reads are spared the look at the freelist.
   */
  #page(number: number, version: Version, mayWait: boolean): Uint8Array | undefined {
    const { database } = this;
    const mayBeFree =
      number > 1 &&
      (this.readsFreePages ||
        (this.#hasPointerMap && isMappedAsFree(database, version, number, mayWait)));
    if (!mayBeFree) return database.page(number, version, mayWait);
    if (this.#visible?.version !== version) this.#visible = new VisiblePages(database, version);
    return this.#visible.page(number, mayWait);
  }

  /**
   * Reads a page that is larger than the usual 4096 bytes, one 4096-byte piece at a time. Attached
   * databases may use such pages, and so may the copy that is made to transfer an attached database
   * to another connection.
   */
  #readLargePage(memory: Uint8Array, pointer: number, length: number, offset: number): number {
    let code: number = resultCode.ok;
    for (let at = 0; at < length; at += pageBytes) {
      code = Math.max(code, this.read(memory, pointer + at, pageBytes, offset + at));
    }
    return code;
  }

  write(memory: Uint8Array, pointer: number, length: number, offset: number): number {
    // After a loss of leadership, fail every write, even those that SQLite makes to roll back. A
    // failed rollback makes SQLite drop its whole page cache, which holds pages from versions that
    // no longer exist.
    if (this.#lost()) return resultCode.leadershipLost;
    const transaction = this.#transaction;
    if (transaction === undefined || length !== pageBytes || offset % pageBytes !== 0) {
      return resultCode.ioErrorWrite;
    }
    const number = offset / pageBytes + 1;
    this.#touched?.add(number);
    if (transaction.write(number, memory, pointer)) return resultCode.ok;
    this.#refusal = transaction.refusal;
    return resultCode.full;
  }

  /** Returns a page as it was before the open write transaction, if that can be read. */
  originalPage(number: number): Uint8Array | undefined {
    const base = this.#lost() ? undefined : this.#transaction?.base;
    if (base === undefined || number < 1 || number > base.pageCount) return undefined;
    return unlessLost(() => this.#page(number, base, true));
  }

  /** True if the open transaction was dropped when leadership was lost. */
  get isLost(): boolean {
    return this.#lost();
  }

  /**
   * Returns the reason why a write was rejected since the last call, such as an exceeded size
   * limit, or undefined if none was. The stored reason is then cleared.
   */
  takeRefusal(): WriteRefusal | undefined {
    const refusal = this.#refusal;
    this.#refusal = undefined;
    return refusal;
  }

  truncate(sizeBytes: number): number {
    if (this.#lost()) return resultCode.leadershipLost;
    if (this.#transaction === undefined) return resultCode.ioErrorWrite;
    this.#transaction.truncate(Math.ceil(sizeBytes / pageBytes));
    return resultCode.ok;
  }

  get sizeBytes(): number {
    if (this.#appearsEmpty) return 0;
    const source = this.#transaction ?? this.#version ?? this.database.committed;
    return source.pageCount * pageBytes;
  }

  lock(level: number): number {
    if (level >= lockLevel.shared && this.#level < lockLevel.shared) {
      if (this.database.closed) return resultCode.leadershipLost;
      this.#pin(this.#isConcurrent ? this.#ownVersion() : this.nextVersion);
      this.#level = lockLevel.shared;
    }
    if (level >= lockLevel.reserved && this.#level < lockLevel.reserved) {
      const refusal = this.#reserve();
      if (refusal !== resultCode.ok) return refusal;
    }
    if (level > this.#level) this.#level = level;
    return resultCode.ok;
  }

  unlock(level: number): number {
    if (this.#level >= lockLevel.reserved && level < lockLevel.reserved) this.#endTransaction();
    if (this.#level >= lockLevel.shared && level < lockLevel.shared) this.#unpin();
    if (level < this.#level) this.#level = level;
    return resultCode.ok;
  }

  /**
   * Called by SQLite at the end of a commit, once the pager has written all pages and deleted the
   * journal.
   */
  commitPhaseTwo(): number {
    if (this.#lost()) return resultCode.leadershipLost;
    if (this.#transaction === undefined) return resultCode.ok;
    if (this.#isConcurrent) return resultCode.busySnapshot;
    if (!this.#transaction.prepareCommit(this.#intent === 'removes')) {
      this.#refusal = this.#transaction.refusal;
      return resultCode.full;
    }
    this.#transaction.complete = true;
    this.#transaction.annotation = this.annotator?.annotate();
    if (this.#transaction.changedPages === 0) this.#keepNote(this.#transaction);
    return resultCode.ok;
  }

  /**
   * SQLite writes no page to replace a row with an identical one. A note must still reach
   * the log, so the transaction rewrites page 1, which outdates SQLite's change counter.
   */
  #keepNote(transaction: WriteTransaction): void {
    if (transaction.annotation?.note?.isBlank !== false || transaction.deletion) return;
    const pageOne = readablePageOne(this.database, transaction.base);
    if (pageOne && transaction.write(1, Buffer.from(pageOne), 0)) this.#dropsCache = true;
  }

  /**
   * Rolls back any open transaction and releases all locks. The transactions in `captured` are
   * kept, because they are already part of the database. Safe to call at any time, even if SQLite
   * has failed in the middle of a call.
   */
  abandon(): void {
    if (this.#transaction !== undefined) this.#transaction.complete = false;
    this.unlock(lockLevel.none);
    this.endConcurrent();
  }

  /**
   * Returns true if this file's snapshot or write transaction was dropped when leadership was lost.
   */
  #lost(): boolean {
    if (this.#failed || this.#transaction?.doomed === true) return true;
    return this.#version?.dropped === true || this.database.closed;
  }

  #reserve(): number {
    const { database } = this;
    if (this.readOnly) return resultCode.readOnly;
    if (this.#lost()) return resultCode.leadershipLost;
    if (!database.store.leading) return resultCode.notLeader;
    const version = this.#version;
    assert(version !== undefined, 'SHARED is taken before RESERVED');
    if (this.#isConcurrent) {
      this.#transaction = new WriteTransaction(database, version);
      return resultCode.ok;
    }
    if (database.writer !== undefined || this.isLockedOut?.() === true) return resultCode.busy;
    // A write transaction must start from the newest version (the head). Compare the objects rather
    // than their version numbers. When uncommitted transactions are dropped, the head is replaced
    // by an object with the same number as the committed version but a new change counter.
    if (version !== database.head) return resultCode.busySnapshot;
    this.#transaction = new WriteTransaction(database, version);
    database.writer = this.#transaction;
    return resultCode.ok;
  }

  #endTransaction(): void {
    const transaction = this.#transaction;
    assert(transaction !== undefined, 'RESERVED holds a write transaction');
    this.#transaction = undefined;
    this.readsFreePages = false;
    if (!this.#isConcurrent) this.database.writer = undefined;
    if (transaction.doomed) this.#failed = true;
    const wrotePages = transaction.changedPages > 0;
    const captured = transaction.end();
    // SQLite believes that the transaction has committed. If its pages nevertheless did not become
    // a new version, invalidate SQLite's page cache, which would otherwise keep serving them.
    if (captured === undefined && wrotePages && transaction.complete) this.#dropsCache = true;
    if (captured === undefined) return;
    this.captured.push(captured);
    this.hasCommitted = true;
    // SQLite's page cache now holds the pages of the version that this transaction created, so
    // further reads through this file must use that version too. The exception is PRAGMA
    // delete_database, which creates a version without writing pages. Open cursors then continue on
    // the old version.
    if (wrotePages) {
      this.#unpin();
      this.#pin(this.database.head);
    }
  }

  #pin(version: Version): void {
    this.database.pin(version);
    this.#version = version;
    if (version.schemaEpoch !== this.schemaEpoch) this.schemaEpoch = undefined;
    if (version.number > this.newestRead) this.newestRead = version.number;
  }

  #unpin(): void {
    const version = this.#version;
    assert(version !== undefined, 'SHARED holds a version');
    this.#version = undefined;
    this.#failed = false;
    this.database.unpin(version);
  }
}
