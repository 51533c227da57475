import { LRUCache } from 'lru-cache';
import type { SqlText } from '../base/sql-lexer.ts';
import { atFirstToken } from '../base/sql-statements.ts';
import type { Statement } from './engine.ts';

/**
 * Statements that start with one of these keywords leave nothing in a connection once their
 * transaction has ended. Only they are cached. The rest are either rare, or are pragmas that dqlited
 * implements outside SQLite.
 */
const tracelessWords =
  'SELECT INSERT UPDATE DELETE REPLACE WITH VALUES BEGIN COMMIT END ROLLBACK SAVEPOINT RELEASE'.split(
    ' ',
  );

/** The approximate memory of the JavaScript objects behind one cached statement. */
const overheadBytes = 1024;

/** One statement may take this share of the total. Views can make even a short statement large. */
const maxStatementShare = 1 / 8;

/**
 * A cache that is smaller than this keeps every statement, while half of the total is free. Otherwise
 * it keeps only those that its connection has compiled before, or SQL that is never used again would
 * fill the memory, and make garbage of what it evicts.
 */
const freeBytes = 64 * 1024;

interface Entry {
  readonly cache: StatementCache;
  readonly text: string;
  readonly statement: Statement;
  readonly bytes: number;
}

/**
 * Bounds the memory of all statement caches of one engine. The least recently used statement is
 * evicted, whichever connection it belongs to, so idle connections give way to busy ones.
 */
export class StatementCaches {
  readonly #entries: LRUCache<Entry, Entry>;
  /** Hashes of the SQL that was compiled but not kept, as many as there is room for statements. */
  readonly #missed: LRUCache<number, true>;
  #lastId = 0;

  /** @param maxBytes 0 disables the caches */
  constructor(maxBytes: number) {
    const share = (part: number): number => Math.max(1, Math.floor(maxBytes * part));
    this.#entries = new LRUCache({
      maxSize: share(1),
      maxEntrySize: share(maxStatementShare),
      sizeCalculation: ({ bytes }) => bytes,
      dispose: (entry, _, reason) => {
        if (reason === 'evict') entry.cache.evict(entry);
      },
    });
    this.#missed = new LRUCache({
      maxSize: share(1 / (2 * overheadBytes)),
      sizeCalculation: () => 1,
    });
  }

  /** The total number of cached statements. */
  get count(): number {
    return this.#entries.size;
  }

  get isHalfFree(): boolean {
    return 2 * this.#entries.calculatedSize < this.#entries.maxSize;
  }

  /** Returns a number that tells one cache from the others. */
  newId(): number {
    return ++this.#lastId;
  }

  /** Returns true if a cache has recently missed this SQL, and notes that it misses it now. */
  isRepeated(cacheId: number, text: string): boolean {
    let hash = Math.imul(cacheId, 0x9e3779b1);
    for (let at = 0; at < text.length; at++)
      hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
    if (this.#missed.has(hash)) return true;
    this.#missed.set(hash, true);
    return false;
  }

  /** Makes room for a statement. Returns false if it is too large. */
  add(entry: Entry): boolean {
    return this.#entries.set(entry, entry).has(entry);
  }

  used(entry: Entry): void {
    this.#entries.get(entry);
  }

  remove(entry: Entry): void {
    this.#entries.delete(entry);
  }
}

/**
 * Caches one SQL connection's compiled statements by their SQL. Most clients send the same
 * statements over and over, and compiling one costs more than running it. SQLite automatically
 * recompiles a cached statement when the schema changes.
 */
export class StatementCache {
  readonly #caches: StatementCaches;
  readonly #id: number;
  readonly #entries = new Map<string, Entry>();
  readonly #statements = new Set<Statement>();
  #bytes = 0;
  /** The cached statement that is in use by the current request. */
  #lent: Statement | undefined;
  #closed = false;

  constructor(caches: StatementCaches) {
    this.#caches = caches;
    this.#id = caches.newId();
  }

  /**
   * Returns the statement with exactly this SQL, ready to run, or undefined if it is not cached.
   * The caller must return it with `giveBack` before it takes another.
   */
  take(text: string): Statement | undefined {
    const entry = this.#entries.get(text);
    if (entry === undefined) return undefined;
    this.#caches.used(entry);
    this.#lent = entry.statement;
    return entry.statement;
  }

  /**
   * Takes back a statement after it has been reset. `text` is its full SQL, which serves as the
   * cache key. A statement that is not in the cache yet is added if it is worth keeping and `text`
   * is defined, and is finalized otherwise.
   */
  giveBack(text: string | undefined, statement: Statement): void {
    if (statement === this.#lent) this.#lent = undefined;
    else if (text === undefined || !this.#keep(text, statement)) statement.finalize();
  }

  /** Called by `StatementCaches`. A statement that is in use stays valid until it is given back. */
  evict({ bytes, statement, text }: Entry): void {
    this.#entries.delete(text);
    this.#statements.delete(statement);
    this.#bytes -= bytes;
    if (statement === this.#lent) this.#lent = undefined;
    else statement.finalize();
  }

  /** Returns true if the statement was returned by `take`, and is still cached. */
  lends(statement: Statement): boolean {
    return statement === this.#lent;
  }

  has(statement: Statement): boolean {
    return this.#statements.has(statement);
  }

  /** Finalizes all statements. */
  clear(): void {
    for (const entry of this.#entries.values()) {
      this.#caches.remove(entry);
      this.evict(entry);
    }
  }

  /** Drops all statements. They are freed when the SQL connection closes. */
  close(): void {
    this.#closed = true;
    for (const entry of this.#entries.values()) this.#caches.remove(entry);
    this.#entries.clear();
    this.#statements.clear();
  }

  #keep(text: string, statement: Statement): boolean {
    // The caller may have compiled a second copy of a statement that is already cached.
    if (this.#closed || this.#entries.has(text) || !isTraceless(text)) return false;
    const isFree = this.#bytes < freeBytes && this.#caches.isHalfFree;
    if (!isFree && !this.#caches.isRepeated(this.#id, text)) return false;
    // The SQL is held as the key, and again as `Statement.sql`.
    const bytes = statement.memoryBytes + 2 * text.length + overheadBytes;
    const entry = { cache: this, text, statement, bytes };
    if (!this.#caches.add(entry)) return false;
    this.#entries.set(text, entry);
    this.#statements.add(statement);
    this.#bytes += bytes;
    return true;
  }
}

/** See `tracelessWords`. */
export function isTraceless(sql: SqlText, offset = 0): boolean {
  const first = atFirstToken(sql, offset);
  return tracelessWords.some((word) => first.is(word));
}

/**
 * Returns the cache key for `sql`, which is its bytes decoded as Latin-1, or undefined if it is too
 * long to cache.
 */
export function cacheKey(sql: Uint8Array, maxTextBytes: number): string | undefined {
  if (sql.length > maxTextBytes) return undefined;
  const bytes = Buffer.isBuffer(sql) ? sql : Buffer.from(sql.buffer, sql.byteOffset, sql.length);
  return bytes.toString('latin1');
}
