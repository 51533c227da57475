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

/** How long a statement took on a thread. */
interface Duration {
  readonly totalMs: number;
  /** The part that the main thread would also need: no message, replay, schema or compilation. */
  readonly runMs: number;
}

/**
 * Remembers how long each statement last ran on a thread, since applications send the same SQL
 * repeatedly.
 */
export class KnownTexts {
  readonly #texts = new LRUCache<string, Duration>({ max: maxTexts });

  wasShort({ sql }: Text): boolean {
    return (this.#texts.get(keyOf(sql))?.totalMs ?? Number.POSITIVE_INFINITY) < shortMs;
  }

  /**
   * Returns true if the statement was slow the last time it ran. This is called for small writes
   * too, so it avoids fetching their SQL until at least one statement has been recorded.
   */
  wasLong(statement: Text, minMs = longMs): boolean {
    return this.#texts.size > 0 && (this.#texts.get(keyOf(statement.sql))?.runMs ?? 0) > minMs;
  }

  /** Records the duration of a statement that finished on a thread. */
  ran({ sql }: Text, duration: Duration): void {
    this.#texts.set(keyOf(sql), duration);
  }
}

function keyOf({ buffer, byteOffset, length }: Uint8Array): string {
  const compared = Buffer.from(buffer, byteOffset, Math.min(length, comparedBytes));
  return `${length} ${compared.toString('latin1')}`;
}
