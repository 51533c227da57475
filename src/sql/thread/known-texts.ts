/** A statement that has run for less than this time on a thread is short: it goes before others. */
const shortMs = 1000;

/** A write that has run for this time on a thread does not begin on the main thread the next time. */
const longMs = 50;

/** How many texts are remembered. */
const maxTexts = 1000;
/** How much of a text is compared. */
const comparedBytes = 200;

/** A statement, or something else that has its text. */
export interface Text {
  readonly sql: Uint8Array;
}

/** Remembers how long statements ran on a thread the last time. Applications send the same texts again and again. */
export class KnownTexts {
  /** Milliseconds by text, the newest last. */
  readonly #texts = new Map<string, number>();

  wasShort({ sql }: Text): boolean {
    return (this.#texts.get(keyOf(sql)) ?? Number.POSITIVE_INFINITY) < shortMs;
  }

  /** Small writes ask this, too. So their text is read only on a server that has had long statements. */
  wasLong(statement: Text): boolean {
    return this.#texts.size > 0 && (this.#texts.get(keyOf(statement.sql)) ?? 0) >= longMs;
  }

  /** A statement has ended on a thread. */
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
