import { internalHint } from '../../base/sql-hints.ts';
import type { Statement } from '../../sql/engine.ts';

/**
 * Only statements that start with one of these keywords are cached. The rest are either rare, or
 * are pragmas that dqlited implements outside SQLite.
 */
const keptWords: ReadonlySet<string> = new Set(
  'select insert update delete replace with values begin commit end rollback'.split(' '),
);

/** Limits on the size and number of cached statements. */
export interface StatementCacheLimits {
  /** Longer SQL is compiled every time, because it is rarely repeated and expensive to compare. */
  readonly maxTextBytes: number;
  /** A compiled statement that uses more memory than this is not cached. */
  readonly maxStatementBytes: number;
  readonly perSession: number;
  /** The maximum number of statements across all caches. */
  readonly total: number;
}

/**
 * Enforces a global limit on all statement caches, so that together they cannot exhaust the
 * engine's memory.
 */
export class StatementCaches {
  readonly limits: StatementCacheLimits;
  /**
   * The non-empty caches, in eviction order. When there are too many statements, the first cache
   * evicts one and moves to the back.
   */
  readonly #caches = new Set<StatementCache>();
  #count = 0;

  constructor(limits: StatementCacheLimits) {
    this.limits = limits;
  }

  /** The total number of cached statements. */
  get count(): number {
    return this.#count;
  }

  /** Called by a cache when its size has changed. */
  changed(cache: StatementCache, by: number): void {
    this.#count += by;
    if (cache.size === 0) this.#caches.delete(cache);
    else this.#caches.add(cache);
    if (this.#count > this.limits.total) this.#dropOne();
  }

  #dropOne(): void {
    for (let left = this.#caches.size; left > 0; left--) {
      const [cache] = this.#caches;
      if (cache === undefined) return;
      this.#caches.delete(cache);
      this.#caches.add(cache);
      if (cache.dropOldest()) return;
    }
  }
}

/**
 * An LRU cache of one SQL connection's compiled statements, keyed by their SQL. Most clients send
 * the same few statements over and over, and compiling one costs more than running it. SQLite
 * automatically recompiles a cached statement when the schema changes.
 */
export class StatementCache {
  readonly #caches: StatementCaches;
  readonly #limit: number;
  /** Keyed by SQL, with the least recently used statement first. */
  readonly #statements = new Map<string, Statement>();
  /** The most recently used statement, which is the last one in `#statements`. */
  #newest: Statement | undefined;
  /** The statement in use by the current request. */
  #lent: Statement | undefined;
  #closed = false;

  /** @param limit the maximum number of statements in this cache */
  constructor(caches: StatementCaches, limit = caches.limits.perSession) {
    this.#caches = caches;
    this.#limit = limit;
  }

  get size(): number {
    return this.#statements.size;
  }

  /**
   * Returns the statement with exactly this SQL, ready to run, or undefined if it is not cached.
   * The caller must return it with `giveBack`.
   */
  take(text: string): Statement | undefined {
    const statements = this.#statements;
    const statement = statements.get(text);
    if (statement === undefined) return undefined;
    if (statement !== this.#newest) {
      statements.delete(text);
      statements.set(text, statement);
      this.#newest = statement;
    }
    this.#lent = statement;
    return statement;
  }

  /**
   * Takes back a statement after it has been reset. `text` is its full SQL, which serves as the
   * cache key. A statement that is not in the cache yet is added if it is worth keeping and `text`
   * is defined, and is finalized otherwise.
   */
  giveBack(text: string | undefined, statement: Statement): void {
    if (statement === this.#lent) {
      this.#lent = undefined;
      return;
    }
    if (this.#closed || text === undefined || !this.#isWorthKeeping(text, statement)) {
      statement.finalize();
      return;
    }
    this.#statements.set(text, statement);
    this.#newest = statement;
    if (this.#statements.size > this.#limit) this.dropOldest();
    this.#caches.changed(this, 1);
  }

  /** Evicts the least recently used statement. Returns false if there is nothing to evict. */
  dropOldest(): boolean {
    for (const [text, statement] of this.#statements) {
      if (statement === this.#lent) continue;
      this.#statements.delete(text);
      this.#caches.changed(this, -1);
      statement.finalize();
      return true;
    }
    return false;
  }

  #isWorthKeeping(text: string, { memoryBytes }: Statement): boolean {
    if (this.#limit === 0 || memoryBytes > this.#caches.limits.maxStatementBytes) return false;
    // The caller may have compiled a second copy of a statement that is already cached.
    if (this.#statements.has(text)) return false;
    const sql = text.startsWith(internalHint) ? text.slice(internalHint.length) : text;
    const [word] = /^\s*[a-z]+/i.exec(sql) ?? [''];
    return keptWords.has(word.trim().toLowerCase());
  }

  /** Drops all statements. They are freed when the SQL connection closes. */
  close(): void {
    this.#closed = true;
    const { size } = this.#statements;
    this.#statements.clear();
    this.#newest = undefined;
    if (size > 0) this.#caches.changed(this, -size);
  }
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
