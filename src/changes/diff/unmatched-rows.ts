import { RawText, type RowChange, type SqlValue, sizeOfRow } from './change.ts';
import type { TableDefinition } from './table-definition.ts';

/** Beyond this size, the oldest rows stop waiting, and so count as deleted or inserted. */
const maxWaitingBytes = 16 * 1024 * 1024;

const builtInCollations = ['binary', 'nocase', 'rtrim'];

/**
 * A merge of two trees loses its step if they are sorted by a collation that only the application
 * has, and then meets the two versions of a row at different times. The first waits here.
 */
export class UnmatchedRows {
  readonly #waiting = new Map<string, RowChange>();
  #bytes = 0;

  /** Returns undefined if the merge knows the order of the table. */
  static of({ order = [] }: TableDefinition): UnmatchedRows | undefined {
    const isKnown = order.every(({ collation }) => builtInCollations.includes(collation));
    return isKnown ? undefined : new UnmatchedRows();
  }

  /** Returns the other version of the row that a delete or an insert holds, or else keeps the change. */
  match(change: RowChange): RowChange | undefined {
    const key = JSON.stringify(change.key.map(textOf));
    const other = this.#waiting.get(key);
    if (other === undefined) this.#waiting.set(key, change);
    else this.#waiting.delete(key);
    this.#bytes += other === undefined ? sizeOf(change) : -sizeOf(other);
    return other;
  }

  /** Gives up the oldest changes, until the rest is within this size. */
  *release(maxBytes = maxWaitingBytes): Generator<RowChange> {
    if (this.#bytes <= maxBytes) return;
    // Releasing half at once keeps the map from skipping the same deleted entries for every row.
    for (const [key, change] of this.#waiting) {
      if (this.#bytes <= maxBytes / 2) return;
      this.#waiting.delete(key);
      this.#bytes -= sizeOf(change);
      yield change;
    }
  }
}

/** The estimate includes the objects around the values, and is never 0. */
function sizeOf({ new: now, old }: RowChange): number {
  return 256 + sizeOfRow(old ?? now);
}

function textOf(value: SqlValue): string {
  if (value instanceof RawText) return `raw ${value.bytes.join()}`;
  return value instanceof Uint8Array ? `blob ${value.join()}` : `${typeof value} ${value}`;
}
