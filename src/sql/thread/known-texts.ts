/**
 * A statement that ran for less than this on an SQL thread is considered short, and is scheduled
 * ahead of others next time.
 */
const shortMs = 1000;

/**
 * A write that ran at least this long on an SQL thread goes straight to an SQL thread next time,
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

/**
 * Remembers how long each statement last ran on a thread, since applications send the same SQL
 * repeatedly.
 */
export class KnownTexts {
  /** Maps SQL to its last duration in milliseconds, with the most recent entry last. */
  readonly #texts = new Map<string, number>();

  wasShort({ sql }: Text): boolean {
    return (this.#texts.get(keyOf(sql)) ?? Number.POSITIVE_INFINITY) < shortMs;
  }

  /**
   * Returns true if the statement was slow the last time it ran. This is called for small writes
   * too, so it avoids fetching their SQL until at least one statement has been recorded.
   */
  wasLong(statement: Text, minMs = longMs): boolean {
    return this.#texts.size > 0 && (this.#texts.get(keyOf(statement.sql)) ?? 0) >= minMs;
  }

  /** Records the duration of a statement that finished on a thread. */
  ran({ sql }: Text, forMs: number): void {
    const key = keyOf(sql);
    this.#texts.delete(key);
    this.#texts.set(key, forMs);
    if (this.#texts.size <= maxTexts) return;
    const [oldest = ''] = this.#texts.keys();
    this.#texts.delete(oldest);
  }
}

function keyOf({ buffer, byteOffset, length }: Uint8Array): string {
  const compared = Buffer.from(buffer, byteOffset, Math.min(length, comparedBytes));
  return `${length} ${compared.toString('latin1')}`;
}
