import type { SlowStatement } from '../../gateway/ports/slow-statement.ts';

/** A text that was slow, once or several times. */
export type SlowText = {
  readonly database: string;
  /** The beginning of the text, without the values of parameters. */
  readonly sql: string;
  readonly count: number;
  /** Of all times that it was slow, in milliseconds. */
  readonly totalMs: number;
  readonly longestMs: number;
  /** Milliseconds since 1970. */
  readonly lastAt: number;
  readonly last: SlowStatement;
};

/** How many texts are kept. */
const KEPT = 100;

/** Remembers the slow statements of a server, so that an operator sees them without its log. */
export class SlowStatements {
  /** The text that was slow last is the last one. */
  readonly #texts = new Map<string, SlowText>();

  add(statement: SlowStatement): void {
    const { database, durationMs, sql } = statement;
    if (sql === undefined) return;
    const key = `${database}\n${sql}`;
    const before = this.#texts.get(key);
    this.#texts.delete(key);
    this.#texts.set(key, {
      database,
      sql,
      count: (before?.count ?? 0) + 1,
      totalMs: (before?.totalMs ?? 0) + durationMs,
      longestMs: Math.max(before?.longestMs ?? 0, durationMs),
      lastAt: Date.now(),
      last: statement,
    });
    const [oldest] = this.#texts.keys();
    if (this.#texts.size > KEPT && oldest !== undefined) this.#texts.delete(oldest);
  }

  /** The slow statements. The first one took the most time in all. */
  list(): SlowText[] {
    return [...this.#texts.values()].sort((a, b) => b.totalMs - a.totalMs);
  }
}
