/**
 * If a transaction deletes a row and creates another with the same id, its pages show an update, or
 * no change at all. The leader therefore logs a *reuse note* just before such a transaction, which
 * lists the ids that it inserted into a table after deleting from that table. A listed row that
 * existed before the transaction has been recreated.
 *
 * The note is a text that follows the name in an `open` command, which has no effect on any server:
 *
 *   {"format":1,"tables":[{"name":"t","isSpanned":false,"ranges":[["2","5"]]}]}
 *
 * A row's id is its rowid or, in a WITHOUT ROWID table, the result of `idOfKey`.
 *
 * The absence of a note proves something only if the leader has watched the transaction's rows. The
 * command then says so (see `isAnnotatedCommand`), or, if it has several parts, gets an empty note.
 */
import type { TransactionControl } from '../../base/sql-kinds.ts';
import { noteIn } from '../../protocol/annotation.ts';

export type IdRange = [first: bigint, last: bigint];

/** The part of a note that concerns one table. */
export interface TableReuse {
  readonly name: string;
  /** True if there were too many ids to list, so that the range includes others too. */
  readonly isSpanned: boolean;
  /** In any order, and possibly overlapping. */
  readonly ranges: readonly IdRange[];
}

/** A value in a primary key. A text is given as its bytes. */
export type KeyValue = bigint | number | Uint8Array;

export const allIds: Readonly<IdRange> = [-(2n ** 63n), 2n ** 63n - 1n];

/** Keeps a note under 512 KiB. A table that needs more ranges gets one that spans them all. */
export const maxNotedRanges = 10_000;

const format = 1;

/** The note of a watched transaction that has recreated no row. */
export const emptyNote = JSON.stringify({ format, tables: [] });

/**
 * An INSERT that gives its table this alias is left out of the note. An undo uses it for the rows that
 * it deletes and inserts only to update their unique columns. The commands and printed scripts of
 * other releases use it too, so it cannot change.
 */
export const sameRowAlias = 'dqlited_same_row';

interface Draft {
  /** Spans the ids of the removed rows. */
  readonly removed: IdRange;
  ranges: IdRange[];
  isSpanned: boolean;
}

/** How far each table's draft had got. Only the last range of a draft can still change. */
export type ReuseMark = ReadonlyMap<string, Draft & { count: number; last: IdRange }>;

/** Collects the note of one transaction. */
export class ReuseRecorder {
  readonly #tables = new Map<string, Draft>();
  /** The open savepoints, except those that are older than this recorder. */
  readonly #savepoints: { name: string; mark: ReuseMark }[] = [];
  #rangeCount = 0;

  get isEmpty(): boolean {
    return this.#rangeCount === 0;
  }

  hasRemovedFrom(table: string): boolean {
    return this.#tables.has(table);
  }

  /** Records that rows with ids in this range may have been removed. */
  remove(table: string, ids: Readonly<IdRange>): void {
    let draft = this.#tables.get(table);
    if (draft === undefined) {
      draft = { removed: [...ids], ranges: [], isSpanned: false };
      this.#tables.set(table, draft);
    }
    widen(draft.removed, ids);
  }

  /** Records that a row with an id in this range has been inserted. */
  insert(table: string, ids: Readonly<IdRange>): void {
    const draft = this.#tables.get(table);
    if (draft === undefined || ids[1] < draft.removed[0] || ids[0] > draft.removed[1]) return;
    const last = draft.ranges.at(-1);
    if (last && (draft.isSpanned || (ids[0] <= last[1] + 1n && ids[1] >= last[0] - 1n))) {
      widen(last, ids);
      return;
    }
    draft.ranges.push([...ids]);
    if (++this.#rangeCount <= maxNotedRanges) return;
    this.#rangeCount -= draft.ranges.length - 1;
    draft.ranges = [draft.ranges.reduce(widen, [...ids])];
    draft.isSpanned = true;
  }

  mark(): ReuseMark {
    const mark = new Map();
    for (const [table, draft] of this.#tables) {
      const last = draft.ranges.at(-1);
      if (last) mark.set(table, { ...draft, count: draft.ranges.length, last: [...last] });
    }
    return mark;
  }

  /** Forgets the inserts since `mark`, or all of them. */
  rollBack(mark: ReuseMark | undefined): void {
    this.#rangeCount = 0;
    for (const [table, draft] of this.#tables) {
      const earlier = mark?.get(table);
      draft.ranges = earlier
        ? [...earlier.ranges.slice(0, earlier.count - 1), [...earlier.last]]
        : [];
      draft.isSpanned = earlier?.isSpanned ?? false;
      this.#rangeCount += draft.ranges.length;
    }
  }

  /** Call this when a statement that controls the transaction has succeeded. */
  follow(control: TransactionControl): void {
    if (!('name' in control)) return;
    const { action, name } = control;
    const open = this.#savepoints;
    const at = open.findLastIndex((savepoint) => savepoint.name === name);
    if (action === 'savepoint') open.push({ name, mark: this.mark() });
    else if (action === 'release') open.length = Math.max(at, 0);
    else {
      open.length = at + 1;
      this.rollBack(open[at]?.mark);
    }
  }

  text(): string {
    if (this.isEmpty) return emptyNote;
    const tables = [...this.#tables]
      .filter(([, { ranges }]) => ranges.length > 0)
      .map(([name, { isSpanned, ranges }]) => ({
        name,
        isSpanned,
        ranges: ranges.map((range) => range.map(String)),
      }));
    return JSON.stringify({ format, tables });
  }
}

/** Reads the note in an encoded `open` command. Returns undefined if it has none of this format. */
export function decodeReuseNote(command: Buffer): TableReuse[] | undefined {
  const text = noteIn(command);
  if (text === undefined) return undefined;
  const note = JSON.parse(text);
  if (note.format !== format) return undefined;
  return note.tables.map((table: { ranges: string[][] }) => ({
    ...table,
    ranges: table.ranges.map((range) => range.map(BigInt)),
  }));
}

/**
 * Hashes a primary key, whose distinct columns are in the table's order. Each value is followed by
 * the byte 255, and a number counts as its decimal text. The hash is the signed 64-bit FNV-1a.
 */
export function idOfKey(key: readonly KeyValue[]): bigint {
  let [high, low] = [0xcbf29ce4, 0x84222325];
  const add = (byte: number): void => {
    const mixed = (low ^ byte) >>> 0;
    const product = mixed * 0x1b3;
    high = (Math.imul(high, 0x1b3) + (mixed << 8) + Math.floor(product / 2 ** 32)) | 0;
    low = product >>> 0;
  };
  for (const value of key) {
    // SQLite may store an integral REAL as an integer.
    const exact = typeof value === 'number' && Number.isInteger(value) ? BigInt(value) : value;
    for (const byte of exact instanceof Uint8Array ? exact : Buffer.from(String(exact))) add(byte);
    add(255);
  }
  return (BigInt(high) << 32n) | BigInt(low);
}

function widen(range: IdRange, [first, last]: Readonly<IdRange>): IdRange {
  if (first < range[0]) range[0] = first;
  if (last > range[1]) range[1] = last;
  return range;
}
