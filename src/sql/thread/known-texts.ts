import { LRUCache } from 'lru-cache';

/**
 * A statement that ran for less than this on an SQL thread is considered short, and is scheduled
 * ahead of others next time.
 */
const shortMs = 1000;

/**
 * A write that ran longer than this on an SQL thread goes straight to an SQL thread next time,
 * without being tried on the main thread.
 */
const longMs = 50;

/** The maximum number of statements to remember. */
const maxTexts = 1000;
/** Only this many leading bytes of the SQL are compared. */
const comparedBytes = 200;

/** Anything that has SQL text, such as a statement. */
export interface Text {
  readonly sql: Uint8Array;
}

/** How long a statement took on a thread the last time. */
export class Durations {
  totalMs = Number.POSITIVE_INFINITY;
  /** The part that the main thread would also need: no message, replay, schema or compilation. */
  runMs = 0;

  get wasShort(): boolean {
    return this.totalMs < shortMs;
  }
}

/**
 * Remembers how long each statement last ran on a thread, since applications send the same SQL
 * repeatedly.
 */
export class KnownTexts {
  readonly #texts = new LRUCache<string, Durations>({
    max: maxTexts,
    memoMethod: () => new Durations(),
  });

  /** Returns the record of a statement, which the caller updates when the statement has run. */
  of({ sql }: Text): Durations {
    return this.#texts.memo(keyOf(sql));
  }

  /**
   * Returns true if the statement was slow the last time it ran. This is called for small writes
   * too, so it avoids fetching their SQL until at least one statement has been recorded.
   */
  wasLong(statement: Text, minMs = longMs): boolean {
    return this.#texts.size > 0 && (this.#texts.get(keyOf(statement.sql))?.runMs ?? 0) > minMs;
  }
}

function keyOf({ buffer, byteOffset, length }: Uint8Array): string {
  const compared = Buffer.from(buffer, byteOffset, Math.min(length, comparedBytes));
  return `${length} ${compared.toString('latin1')}`;
}
