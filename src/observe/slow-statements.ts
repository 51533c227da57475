import { LRUCache } from 'lru-cache';
import type { Lifetime } from '../base/lifetime.ts';
import type { SlowStatement } from '../gateway/ports/slow-statement.ts';

/** The statistics of one SQL statement that has been slow at least once. */
export type SlowText = {
  readonly database: string;
  /** The start of the normalized SQL, which has no values. */
  readonly sql: string;
  readonly count: number;
  /** The total duration of its slow executions. */
  readonly totalMs: number;
  readonly longestMs: number;
  /** Milliseconds since the epoch. */
  readonly lastAt: number;
  readonly last: SlowStatement;
};

/** The number of distinct statements to keep. */
const maxKept = 100;

/**
 * Keeps a server's recent slow statements, so that operators can see them without reading the log.
 */
export class SlowStatements {
  readonly #texts = new LRUCache<string, { lifetime: Lifetime; text: SlowText }>({ max: maxKept });

  add(statement: SlowStatement, lifetime: Lifetime): void {
    const { database, durationMs, sql } = statement;
    if (sql === undefined || lifetime.endedBy !== undefined) return;
    const key = `${database}\n${sql}`;
    const known = this.#texts.get(key);
    const before = known?.lifetime === lifetime ? known.text : undefined;
    const text = {
      database,
      sql,
      count: (before?.count ?? 0) + 1,
      totalMs: (before?.totalMs ?? 0) + durationMs,
      longestMs: Math.max(before?.longestMs ?? 0, durationMs),
      lastAt: Date.now(),
      last: statement,
    };
    this.#texts.set(key, { lifetime, text });
  }

  /** Returns the slow statements of the databases that still exist, by descending total time. */
  list(): SlowText[] {
    return [...this.#texts.values()]
      .filter(({ lifetime }) => lifetime.endedBy === undefined)
      .map(({ text }) => text)
      .sort((a, b) => b.totalMs - a.totalMs);
  }
}
