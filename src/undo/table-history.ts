import { isSameValue, type RowChange, type SqlValue } from '../changes/diff/change.ts';
import type { SchemaEntry } from '../changes/diff/schema.ts';
import { literalOf } from './literals.ts';
import type { RowFile } from './row-file.ts';
import { RowMap } from './row-map.ts';
import { isSameRow, type Row, rowidOf, type VersionDiff } from './version-diff.ts';

/** The reasons for a conflict that both the history and the live rows can show. */
export const reasons = {
  changed: 'the row has changed since',
  deleted: 'the row has been deleted since',
  reused: 'its id has been reused',
  half: 'it is part of a replacement that cannot be reversed',
} as const;

const recreated = 'the row has been deleted and created again since';

/** The commit that made a change. */
export interface Origin {
  /** Counts the commits from the start of the range, beginning with 1. */
  readonly commit: number;
  /** The id that `dqlited history` shows. */
  readonly id: string;
  readonly isInRange: boolean;
  /** Whether the commit is an undo, which does not count as a later write. */
  readonly isUndo: boolean;
}

/** The net effect of selected changes to one row that no other write came between. */
export interface NetChange {
  /** The id is unique within the table, and below `TableHistory.idLimit`. */
  readonly id: number;
  readonly op: RowChange['op'];
  readonly old: Row | undefined;
  readonly new: Row | undefined;
  /** The declared primary key, which is empty if there is none. */
  readonly key: Row;
  /** The rowid is NULL if VACUUM has renumbered the table since the row was deleted. */
  readonly rowid: SqlValue;
  /** Whether this is one half of a delete and an insert with the same key. */
  readonly isReplacement: boolean;
  /** The number of the commit that made the first of the changes. */
  readonly commit: number;
  /** False if earlier selected changes had the same key. */
  readonly isFirst: boolean;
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
  /** The conflicts in the commits so far. */
  readonly conflicts: Conflict[] = [];
  /** Once deleted rows have lost their rowids, the rows up to this one are older than that. */
  lastOldRowid: bigint | undefined;
  readonly #file: RowFile;
  #runs: RowMap;
  /** The runs whose row a kept change has deleted, each with the position of that row in the file. */
  readonly #deleted = new Map<number, number>();
  /** The deleted runs whose key another row has taken, each with the id of that commit. */
  readonly #usurped = new Map<number, string>();
  /** The commit of the last kept delete of each key within the range. */
  readonly #vacated: RowMap;
  /** The runs that follow an interrupted one. */
  readonly #successors = new Set<number>();
  readonly #disputed = new Set<number>();

  constructor(table: SchemaEntry, file: RowFile) {
    this.table = table;
    this.#file = file;
    this.#runs = new RowMap(file);
    this.#vacated = new RowMap(file);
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
      this.#disputeIfUsurped(number);
      if (!this.#disputed.has(number) && isSameRow(run.new, old)) {
        const longer = { ...run, hasGap: run.hasGap || !old, new: now, newRowid: rowid };
        this.#runs.put(key, rowOfRun(longer), number);
        return;
      }
      if (run.new && old)
        this.#disputeChanged(number, (at) => !isSameValue(run.new?.[at], old[at]));
      else this.#dispute(number, run.new ? reasons.deleted : reasons.reused);
      this.#successors.add(this.#runs.size);
    }
    const run = { commit, hasGap: false, old, new: now, oldRowid: rowid, newRowid: rowid };
    const added = this.#runs.put(key, rowOfRun(run));
    // To reverse only the insert of a REPLACE would leave neither of its rows.
    if (this.#vacated.get(key)?.[0] === commit) this.#dispute(added, reasons.half);
  }

  /** Adds a change that must be kept. Returns whether it concerns a row that the undo writes. */
  keep(change: RowChange, { commit, id, isInRange, isUndo }: Origin): boolean {
    const { old, new: now } = change;
    if (isInRange && now === undefined) this.#vacated.put(keyOf(change), [commit]);
    if (old === undefined && this.lastOldRowid !== undefined) {
      const previous = (rowidOf(change) as bigint) - 1n;
      if (previous < this.lastOldRowid) this.lastOldRowid = previous;
    }
    const number = this.#runs.find(keyOf(change));
    if (number === undefined || this.#disputed.has(number)) return false;
    const run = this.#runAt(number);
    if (run.new === undefined) return false;
    const deletedAt = this.#deleted.get(number);
    if (now === undefined) {
      if (deletedAt === undefined) this.#deleted.set(number, this.#file.append(old ?? []));
      this.#usurped.delete(number);
    } else if (old === undefined) {
      const deleted = isUndo && deletedAt !== undefined && this.#file.read(deletedAt);
      if (deleted && isSameRow(deleted, now.slice(0, deleted.length))) this.#deleted.delete(number);
      else this.#usurped.set(number, id);
    } else if (
      deletedAt === undefined &&
      !isUndo &&
      run.new.some((_, at) => isRewritten(run, old, now, at))
    ) {
      this.#disputeChanged(number, (at) => isRewritten(run, old, now, at), ` (commit ${id})`);
    }
    return true;
  }

  /** Disputes the rows whose place another row has taken. Until this call, an undo can bring them back. */
  check(): void {
    for (const number of this.#usurped.keys()) this.#disputeIfUsurped(number);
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
    this.lastOldRowid = lastOld;
  }

  /** Records a conflict that was found elsewhere. */
  dispute({ id }: NetChange, reason: string): void {
    this.#dispute(id >>> 1, reason);
  }

  *changes(): Generator<NetChange> {
    for (let number = 0; number < this.#runs.size; number++) yield* this.#changesAt(number);
  }

  /** Yields the changes without a conflict, except those that only gave a row another hidden rowid. */
  *effectiveChanges(): Generator<NetChange> {
    for (let number = 0; number < this.#runs.size; number++) {
      const changes = this.#disputed.has(number) ? [] : this.#changesAt(number);
      if (!isSameRow(changes[0]?.old, changes.at(-1)?.new)) yield* changes;
    }
  }

  #disputeIfUsurped(number: number): void {
    const id = this.#usurped.get(number);
    if (this.#usurped.delete(number)) this.#dispute(number, `${recreated} (commit ${id})`);
  }

  #disputeChanged(number: number, hasChanged: (at: number) => boolean, suffix = ''): void {
    const names = this.table.definition.columnNames.filter((_, at) => hasChanged(at)).join(', ');
    this.#dispute(number, `${reasons.changed}${names && `, in ${names}`}${suffix}`);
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
      isFirst: !this.#successors.has(number),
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

/** Returns whether an update has brought back the value that the run had written to a column. */
function isRewritten(run: Run, old: Row, now: Row, at: number): boolean {
  const value = run.new?.[at];
  return (
    (run.hasGap || !isSameValue(value, run.old?.[at])) &&
    isSameValue(value, now[at]) &&
    !isSameValue(value, old[at])
  );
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
