import { isSameValue, type RowChange, type SqlValue } from '../changes/diff/change.ts';
import type { SchemaEntry } from '../changes/diff/schema.ts';
import { literalOf } from './literals.ts';
import { notedIdOf, type RecreatedRows } from './recreated-rows.ts';
import type { RowFile } from './row-file.ts';
import { RowMap } from './row-map.ts';
import { isSameRow, type Row, rowidOf, type VersionDiff } from './version-diff.ts';

/** The reasons for a conflict that both the history and the live rows can show. */
export const reasons = {
  changed: 'the row has changed since',
  deleted: 'the row has been deleted since',
  reused: 'its id has been reused',
} as const;

const recreated = 'the row has been deleted and created again since';

/** The net effect of selected changes to one row that no other write came between. */
export interface NetChange {
  /** Unique within the table, and below `TableHistory.idLimit`. */
  readonly id: number;
  readonly op: RowChange['op'];
  readonly old: Row | undefined;
  readonly new: Row | undefined;
  /** The declared primary key, which is empty if there is none. */
  readonly key: Row;
  /** NULL if VACUUM has renumbered the table since the row was deleted. */
  readonly rowid: SqlValue;
  /** Whether this is one half of a delete and an insert with the same key. */
  readonly isReplacement: boolean;
  /** The number of the commit that made the first of the changes. */
  readonly commit: number;
}

/** A change that cannot be reversed. */
export interface Conflict {
  readonly id: number;
  readonly reason: string;
}

/** Consecutive selected changes to one key. */
interface Run {
  readonly commit: number;
  /** Whether the row was deleted at some point. */
  readonly hasGap: boolean;
  readonly old: Row | undefined;
  readonly new: Row | undefined;
  readonly oldRowid: SqlValue;
  readonly newRowid: SqlValue;
}

/**
 * Follows the rows of one table that selected changes have touched.
 *
 * Reversing a run of changes newest first is the same as reversing its net effect, so only that is
 * kept. If another write interrupts a run, the changes before it conflict, and a new run begins.
 * After the last run, the undo's own transaction notices any row that differs. The history adds
 * only what that cannot see: a write that has made the row look untouched again.
 */
export class TableHistory {
  readonly table: SchemaEntry;
  /** Grows as commits are added. */
  readonly conflicts: Conflict[] = [];
  /** Once deleted rows have lost their rowids, the rows up to this one are older than that. */
  lastOldRowid: bigint | undefined;
  readonly #file: RowFile;
  #runs: RowMap;
  /** The number of each run, by the `notedIdOf` its row. It is built when a commit first needs it. */
  #numbers: RowMap | undefined;
  readonly #disputed = new Set<number>();

  constructor(table: SchemaEntry, file: RowFile) {
    this.table = table;
    this.#file = file;
    this.#runs = new RowMap(file);
  }

  get idLimit(): number {
    return 2 * this.#runs.size;
  }

  /** Adds a change that is to be reversed. */
  select(change: RowChange, commit: number): void {
    const [key, rowid] = [keyOf(change), rowidOf(change)];
    const number = this.#runs.find(key);
    const { old, new: now } = change;
    if (number !== undefined) {
      const run = this.#runAt(number);
      if (!this.#disputed.has(number) && isSameRow(run.new, old)) {
        const longer = { ...run, hasGap: run.hasGap || !old, new: now, newRowid: rowid };
        this.#index(this.#runs.put(key, rowOfRun(longer), number));
        return;
      }
      this.#dispute(number, run.new ? reasons[old ? 'changed' : 'deleted'] : reasons.reused);
    }
    const run = { commit, hasGap: false, old, new: now, oldRowid: rowid, newRowid: rowid };
    this.#index(this.#runs.put(key, rowOfRun(run)));
  }

  /**
   * Adds a change that must be kept.
   * @param isUndo an undo takes back another write, so it is no write of its own
   */
  keep(change: RowChange, isUndo: boolean): void {
    const { old, new: now } = change;
    if (now === undefined) return;
    if (old === undefined && this.lastOldRowid !== undefined) {
      const previous = (rowidOf(change) as bigint) - 1n;
      if (previous < this.lastOldRowid) this.lastOldRowid = previous;
    }
    const number = isUndo ? undefined : this.#runs.find(keyOf(change));
    if (number === undefined) return;
    const run = this.#runAt(number);
    const isRewritten = (value: SqlValue, at: number): boolean =>
      (run.hasGap || !isSameValue(value, run.old?.[at])) &&
      isSameValue(value, now[at]) &&
      !isSameValue(value, old?.[at]);
    if (run.new && !old) this.#dispute(number, recreated);
    else if (run.new?.some(isRewritten)) this.#dispute(number, reasons.changed);
  }

  /** Adds a later write that has recreated rows, whatever their values. It precedes the commit's changes. */
  keepRecreated(rows: RecreatedRows): void {
    for (const number of this.#candidatesAmong(rows)) {
      const id = this.#notedIdAt(number);
      if (id !== undefined && rows.has(id)) this.#dispute(number, recreated);
    }
  }

  /** Follows the rows of a table without a primary key to their new rowids. */
  renumber(diff: VersionDiff): void {
    const runs = new RowMap(this.#file);
    const rowids = new Array<bigint | undefined>(this.#runs.size);
    let lastOld = 0n;
    for (const [old, now] of diff.sideBySide(this.table) as Iterable<[RowChange, RowChange]>) {
      const [from, to] = [rowidOf(old) as bigint, rowidOf(now) as bigint];
      const number = this.#runs.find(keyOf(old));
      if (number !== undefined) rowids[number] = to;
      if (from <= (this.lastOldRowid ?? from)) lastOld = to;
    }
    for (const [number, rowid = null] of rowids.entries()) {
      const run = this.#runAt(number);
      if (run.new && rowid === null) this.#dispute(number, reasons.deleted);
      if (!run.new && rowid !== null) this.#dispute(number, reasons.reused);
      // A conflict is reported with the last rowid that its row had.
      const moved = this.#disputed.has(number) ? run : { ...run, oldRowid: rowid, newRowid: rowid };
      runs.put(literalOf(rowid), rowOfRun(moved));
    }
    this.#runs = runs;
    this.#numbers = undefined;
    this.lastOldRowid = lastOld;
  }

  /** Records a conflict that was found elsewhere. */
  dispute({ id }: NetChange, reason: string): void {
    this.#dispute(id >>> 1, reason);
  }

  *changes(): Generator<NetChange> {
    for (let number = 0; number < this.#runs.size; number++) yield* this.#changesAt(number);
  }

  /** Yields the numbers of the runs whose rows may be among these, in whichever way is shorter. */
  *#candidatesAmong(rows: RecreatedRows): Generator<number> {
    const { size } = this.#runs;
    if (rows.idCount >= size) {
      for (let number = 0; number < size; number++) yield number;
      return;
    }
    if (this.#numbers === undefined) {
      this.#numbers = new RowMap(this.#file);
      for (let number = 0; number < size; number++) this.#index(number);
    }
    for (const id of rows.ids()) yield* (this.#numbers.get(String(id)) ?? []) as number[];
  }

  #index(number: number): void {
    const id = this.#numbers && this.#notedIdAt(number);
    if (id !== undefined) this.#numbers?.put(String(id), [number]);
  }

  /** Returns undefined if the run has deleted its row. */
  #notedIdAt(number: number): bigint | undefined {
    const run = this.#runAt(number);
    return run.new && notedIdOf(this.table, run.new, run.newRowid);
  }

  #dispute(number: number, reason: string): void {
    if (this.#disputed.has(number)) return;
    this.#disputed.add(number);
    for (const { id } of this.#changesAt(number)) this.conflicts.push({ id, reason });
  }

  #changesAt(number: number): NetChange[] {
    const { commit, hasGap, new: now, newRowid, old, oldRowid } = this.#runAt(number);
    const row = now ?? old;
    if (row === undefined || (isSameRow(old, now) && isSameValue(oldRowid, newRowid))) return [];
    const key = this.table.definition.key.map((at) => row[at] ?? null);
    const isReplacement = hasGap && old !== undefined && now !== undefined;
    const change = (op: NetChange['op']): NetChange => ({
      id: 2 * number + Number(op === 'insert'),
      op,
      old: op === 'insert' ? undefined : old,
      new: op === 'delete' ? undefined : now,
      key,
      rowid: op === 'delete' ? oldRowid : newRowid,
      isReplacement,
      commit,
    });
    if (isReplacement) return [change('delete'), change('insert')];
    return [change(old && now ? 'update' : old ? 'delete' : 'insert')];
  }

  #runAt(number: number): Run {
    const row = this.#runs.at(number);
    const [commit, hasGap, oldRowid = null, newRowid = null, oldLength] = row;
    const newAt = headLength + Number(oldLength);
    return {
      commit: Number(commit),
      hasGap: hasGap !== null,
      old: newAt > headLength ? row.slice(headLength, newAt) : undefined,
      new: newAt < row.length ? row.slice(newAt) : undefined,
      oldRowid,
      newRowid,
    };
  }
}

/** The number of values that precede the rows in a stored run. */
const headLength = 5;

function rowOfRun({ commit, hasGap, new: now = [], newRowid, old = [], oldRowid }: Run): Row {
  return [commit, hasGap ? 1 : null, oldRowid, newRowid, old.length, ...old, ...now];
}

/** A row whose primary key holds a NULL is known by its rowid, which must not pass for a key. */
function keyOf({ key, rowid }: RowChange): string {
  return `${rowid === undefined ? '' : '='}${key.map(literalOf).join()}`;
}
