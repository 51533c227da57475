import { assert, assertSession } from '../../base/assert.ts';
import { pageBytes } from '../../protocol/commands.ts';
import { LostPageError, PageFault } from '../backing/page-source.ts';
import { changeCounterAt, presentToSqlite } from '../page-one.ts';
import { TouchedPages } from '../versions/touched-pages.ts';
import type { Version } from '../versions/version.ts';
import { WriteTransaction } from '../versions/write-transaction.ts';
import type { PagedDatabase, SpeculativeTransaction, WriteRefusal } from './paged-database.ts';
import { lockLevel, resultCode } from './sqlite-codes.ts';

/** `shouldStop` is asked once in so many reads, less one: a bit mask. */
const readsPerCheck = 0xff;

/** A transaction that writes without the write lock, on a version of its own. It cannot commit before `continueOnHead`. */
export interface Concurrent {
  /** The version that the transaction sees: the one that is committed when it is needed first. */
  version(): Version;
  /** How many pages the transaction has written. Undefined: it has not begun to write. */
  readonly changedPages: number | undefined;
}

/**
 * The main database file of one SQL connection, as SQLite sees it: a file with a rollback journal. The pages come from the
 * version of the database that the present transaction has pinned. The pages that SQLite writes are collected in a
 * `WriteTransaction`.
 *
 * Methods that return a number return one of SQLite's result codes.
 */
export class MainFile {
  readonly database: PagedDatabase;
  /** Whether the next transaction sees the head instead of the committed version. */
  startsOnHead = false;
  /** The newest version that a transaction has pinned since the caller last set this to 0. */
  newestRead = 0;
  /** Transactions that SQLite has finished. The caller removes them and proposes them to Raft. */
  readonly captured: SpeculativeTransaction[] = [];
  /** A transaction was committed. The caller sets it to false before a statement runs. */
  hasCommitted = false;
  /** A read was interrupted. The caller sets it to false before a statement runs. */
  hasInterrupted = false;
  /** The file takes no write lock: no statement can change the database, whatever it is. */
  readOnly = false;
  /** A page that is not in memory interrupts the statement. Otherwise the thread waits for the disk. */
  leavesForPages = false;
  /** The slot of the page that has interrupted the last statement. 0: there was none. The caller sets it back. */
  absentSlot = 0;
  /** Asked now and then while a statement reads. True interrupts the statement. */
  shouldStop: (() => boolean) | undefined;
  #touched: TouchedPages | undefined;
  /** SQLite's cache must be emptied before the next transaction. */
  #dropsCache = false;
  #isConcurrent = false;
  /** The version of the concurrent transaction. It stays pinned when SQLite gives up its own lock. */
  #snapshot: Version | undefined;
  #reads = 0;
  #readsFromFile = 0;
  #refusal: WriteRefusal | undefined;
  #level: number = lockLevel.none;
  #version: Version | undefined;
  #transaction: WriteTransaction | undefined;
  /** The write transaction was lost with the leadership. Every call fails until SQLite releases its lock. */
  #failed = false;

  constructor(database: PagedDatabase) {
    this.database = database;
  }

  /** No transaction is open. */
  get idle(): boolean {
    return this.#level === lockLevel.none;
  }

  /** The version that the open transaction sees. Undefined: none is open. */
  get version(): Version | undefined {
    return this.#version;
  }

  /** This file holds the write lock of the database. */
  get writing(): boolean {
    return this.#transaction !== undefined && !this.#isConcurrent;
  }

  /** The open write transaction. */
  get transaction(): WriteTransaction | undefined {
    return this.#transaction;
  }

  /** See `Connection.notePages`. */
  get touched(): TouchedPages | undefined {
    return this.#touched;
  }

  notePages(touched: TouchedPages | undefined): void {
    this.#touched = touched;
    // This file would not hear of a page that SQLite finds in its cache.
    if (touched !== undefined) this.#dropsCache = true;
  }

  get isConcurrent(): boolean {
    return this.#isConcurrent;
  }

  /** Undefined: no concurrent transaction is open. */
  get concurrent(): Concurrent | undefined {
    if (!this.#isConcurrent) return undefined;
    return { version: () => this.#ownVersion(), changedPages: this.#transaction?.changedPages };
  }

  /** The next transaction is concurrent, and notes the pages that it touches. */
  beginConcurrent(): void {
    assertSession(this.idle, 'no transaction is open');
    this.#isConcurrent = true;
    this.notePages(new TouchedPages());
  }

  /**
   * The concurrent transaction becomes an ordinary one on the head. The caller has the write lock, and knows that the head has
   * all touched pages unchanged: so SQLite's cache and journal are the same as if the transaction had begun there.
   */
  continueOnHead(): void {
    const { database } = this;
    assert(database.writer === undefined, 'the caller has the write lock');
    // SQLite counts on from the change counter of the old version, and would take its cache for that of another one.
    if (this.#version !== database.head) this.#dropsCache = true;
    this.#unpin();
    this.#pin(database.head);
    if (this.#transaction !== undefined) this.#transaction.base = database.head;
    database.writer = this.#transaction;
    this.endConcurrent();
  }

  /** Call it when SQLite has ended the transaction. */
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

  read(memory: Uint8Array, pointer: number, length: number, offset: number): number {
    if (this.#lost()) return resultCode.leadershipLost;
    if (this.#dropsCache && offset === changeCounterAt) {
      // SQLite begins each transaction with this read, and keeps its cache only when the bytes are those that it knows.
      this.#dropsCache = false;
      memory.fill(0, pointer, pointer + length);
      return resultCode.ok;
    }
    // Some steps of a statement read all pages of a table: count(*), DROP TABLE. A page that is not in memory takes long.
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
      this.absentSlot = error.slot;
      this.hasInterrupted = true;
      return resultCode.interrupt;
    }
  }

  #readPage(memory: Uint8Array, pointer: number, length: number, offset: number): number {
    // SQLite reads the header without a lock when it opens the file.
    const version = this.#version ?? this.database.committed;
    const number = Math.floor(offset / pageBytes) + 1;
    this.#touched?.add(number);
    const own = this.#transaction?.page(number);
    const content = own ?? this.database.page(number, version, !this.leavesForPages);
    if (content === undefined) {
      memory.fill(0, pointer, pointer + length);
      return resultCode.shortRead;
    }
    const from = offset - (number - 1) * pageBytes;
    if (length === pageBytes) memory.set(content, pointer);
    else for (let i = 0; i < length; i++) memory[pointer + i] = content[from + i] ?? 0;
    if (number === 1) {
      const counter = own === undefined ? version.counter : undefined;
      presentToSqlite(memory, pointer, from, length, counter);
    }
    return resultCode.ok;
  }

  /** Attached databases may have larger pages. So have the copies through which they move to another connection. */
  #readLargePage(memory: Uint8Array, pointer: number, length: number, offset: number): number {
    let code: number = resultCode.ok;
    for (let at = 0; at < length; at += pageBytes) {
      code = Math.max(code, this.read(memory, pointer + at, pageBytes, offset + at));
    }
    return code;
  }

  write(memory: Uint8Array, pointer: number, length: number, offset: number): number {
    // This fails even for a rollback. SQLite then drops its whole cache.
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

  /** The limit that a transaction has exceeded since the last call. */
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
    const source = this.#transaction ?? this.#version ?? this.database.committed;
    return source.pageCount * pageBytes;
  }

  lock(level: number): number {
    if (level >= lockLevel.shared && this.#level < lockLevel.shared) {
      if (this.database.closed) return resultCode.leadershipLost;
      if (this.#isConcurrent) this.#pin(this.#ownVersion());
      else this.#pin(this.startsOnHead ? this.database.startVersion : this.database.committed);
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

  /** SQLite calls this at the end of a commit, when its pager has written all pages and deleted the journal. */
  commitPhaseTwo(): number {
    if (this.#lost()) return resultCode.leadershipLost;
    if (this.#transaction === undefined) return resultCode.ok;
    if (this.#isConcurrent) return resultCode.busySnapshot;
    this.#transaction.complete = true;
    return resultCode.ok;
  }

  /**
   * Rolls back the open transaction and releases all locks. Transactions in `captured` stay: they are part of the database
   * already. May be called at any moment, also when SQLite has failed in the middle of a call.
   */
  abandon(): void {
    if (this.#transaction !== undefined) this.#transaction.complete = false;
    this.unlock(lockLevel.none);
    this.endConcurrent();
  }

  /** The version that this file reads, or its write transaction, was dropped when the leadership was lost. */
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
    if (database.writer !== undefined) return resultCode.busy;
    // Compare the objects, not their versions: after speculative transactions were dropped, the same version has a new
    // change counter.
    if (version !== database.head) return resultCode.busySnapshot;
    this.#transaction = new WriteTransaction(database, version);
    database.writer = this.#transaction;
    return resultCode.ok;
  }

  #endTransaction(): void {
    const transaction = this.#transaction;
    assert(transaction !== undefined, 'RESERVED holds a write transaction');
    this.#transaction = undefined;
    if (!this.#isConcurrent) this.database.writer = undefined;
    if (transaction.doomed) this.#failed = true;
    const wrotePages = transaction.changedPages > 0;
    const captured = transaction.end();
    // SQLite keeps the pages of a commit in its cache, also when they were not published.
    if (captured === undefined && wrotePages && transaction.complete) this.#dropsCache = true;
    if (captured === undefined) return;
    this.captured.push(captured);
    this.hasCommitted = true;
    // The pager's cache now holds the pages of the head, so the file must read the head, too. PRAGMA delete_database writes
    // no pages: then open cursors continue on the old version.
    if (wrotePages) {
      this.#unpin();
      this.#pin(this.database.head);
    }
  }

  #pin(version: Version): void {
    this.database.pin(version);
    this.#version = version;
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
