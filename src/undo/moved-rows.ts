import { foldedName } from '../base/sql-names.ts';
import { literalOf } from './literals.ts';
import type { RowFile } from './row-file.ts';
import { RowMap } from './row-map.ts';
import type { NetChange } from './table-history.ts';
import type { TableReversal } from './table-reversal.ts';
import { isSameRow, type Row } from './version-diff.ts';

/** If a change that `leads` is skipped, then so is every change of its group that `follows`. */
export interface Link {
  readonly id: number;
  readonly group: number;
  readonly leads: boolean;
  readonly follows: boolean;
}

/** A rule that recognizes the old rows of one table among the new rows of the same or another. */
interface Match {
  /** Both functions return undefined for a change that does not take part. */
  readonly oldValues: (change: NetChange) => Row | undefined;
  readonly newValues: (change: NetChange) => Row | undefined;
}

/**
 * Finds the changes that must be skipped together, so that a row that has moved to another table or
 * key is neither lost nor doubled. The archive does not record moves, so rows are paired by their
 * values, with a partner in every table that has one. A deleted row without a partner may have been
 * transformed on the way. If it is skipped, every inserted row without a partner therefore stays.
 */
export function* linksOf(tables: readonly TableReversal[], file: RowFile): Generator<Link> {
  const idLimit = tables.reduce((sum, { history }) => sum + history.idLimit, 1);
  const groups = new Groups(idLimit);
  for (const source of tables.filter(({ counts }) => counts.delete > 0)) {
    for (const target of tables.filter(({ counts }) => counts.insert + counts.update > 0)) {
      for (const [origin, copy] of pairsOf(source, target, file)) groups.join(origin, copy);
    }
  }
  // The halves of a replacement go together, so ids that have all shifted by one form a single group.
  for (let deleted = 1; deleted < idLimit; deleted += 2) {
    if (groups.of(deleted) && groups.of(deleted + 1)) groups.join(deleted, deleted + 1);
  }
  for (const table of tables) {
    for (const change of table.changes()) {
      const id = table.firstId + change.id;
      const group = groups.of(id) || unpairedGroupOf(change);
      const leads = group > 0 || change.op === 'delete';
      const follows = group > 0 || change.op === 'insert';
      if (leads || follows) yield { id, group, leads, follows };
    }
  }
}

/**
 * A skipped replacement must not hold back all other replacements. Group -1 therefore has the inserts
 * of replacements, and only plain deletes lead it. They also lead group 0, which has the rest.
 */
function unpairedGroupOf({ isReplacement, op }: NetChange): number {
  return isReplacement === (op === 'insert') ? -1 : 0;
}

/** Returns whether these changes can include a move. */
export function mayMoveRows(tables: readonly TableReversal[]): boolean {
  return (
    tables.some(({ counts }) => counts.delete > 0) &&
    tables.some(({ counts }) => counts.insert + counts.update > 0)
  );
}

/** Matches a row that has moved to another table whole. */
function withKey(source: TableReversal, target: TableReversal): Match | undefined {
  if (source === target) return undefined;
  return byColumns(source, target, true, [['delete'], ['insert', 'update']]);
}

/** Matches a row that has a new key. One that takes the key of another row looks like an update. */
function withoutKey(source: TableReversal, target: TableReversal): Match | undefined {
  if (target.counts.insert === 0) return undefined;
  if (source !== target) return byColumns(source, target, false, [['delete'], ['insert']]);
  const match = byColumns(source, target, false, [
    ['delete', 'update'],
    ['insert', 'update'],
  ]);
  if (match !== undefined || source.shape.hiddenRowid === undefined) return match;
  // A row that consists of its key can only be recognized by its rowid.
  const oldValues = ({ old, rowid }: NetChange): Row | undefined => old && [rowid];
  return { oldValues, newValues: (change) => change.new && [change.rowid] };
}

/** Columns correspond by name or, as in `INSERT … SELECT *`, by position. */
function byColumns(
  source: TableReversal,
  target: TableReversal,
  includesKey: boolean,
  [oldOps, newOps]: readonly [NetChange['op'][], NetChange['op'][]],
): Match | undefined {
  const [all, others] = [source.shape.columns, target.shape.columns];
  const from = all.filter(({ isKey }) => includesKey || !isKey);
  const named = from.map(({ name }) =>
    others.find((one) => foldedName(one.name) === foldedName(name)),
  );
  const to = named.includes(undefined) && includesKey ? others.slice(0, all.length) : named;
  if (from.length === 0 || to.length < from.length || to.includes(undefined)) return undefined;
  const valuesOf = (row: Row | undefined, columns: typeof to): Row =>
    columns.map((column) => row?.[column?.at ?? 0] ?? null);
  return {
    oldValues: ({ old, op }) => (oldOps.includes(op) ? valuesOf(old, from) : undefined),
    newValues: ({ new: now, old, op }) => {
      // An updated row that had these values before is no copy.
      const isNew = old === undefined || !isSameRow(valuesOf(old, to), valuesOf(now, to));
      return newOps.includes(op) && isNew ? valuesOf(now, to) : undefined;
    },
  };
}

/** Pairs each old row with at most one new row. Rows with equal values queue, to be paired in order. */
function* pairsOf(
  source: TableReversal,
  target: TableReversal,
  file: RowFile,
): Generator<[origin: number, copy: number]> {
  const hasCopy = new Uint8Array(source.history.idLimit);
  const hasOrigin = new Uint8Array(target.history.idLimit);
  for (const match of [withKey(source, target), withoutKey(source, target)]) {
    if (match === undefined) continue;
    const queues = new RowMap(file);
    const [heads, tails]: [number[], number[]] = [[], []];
    const next = new Int32Array(hasCopy.length).fill(-1);
    for (const [id, text] of unpaired(source, match.oldValues, hasCopy)) {
      const queue = queues.find(text) ?? queues.put(text, []);
      const tail = tails[queue];
      if (tail === undefined) heads[queue] = id;
      else next[tail] = id;
      tails[queue] = id;
    }
    for (const [id, text] of unpaired(target, match.newValues, hasOrigin)) {
      const queue = queues.find(text) ?? -1;
      const origin = heads[queue] ?? -1;
      if (origin < 0) continue;
      heads[queue] = next[origin] ?? -1;
      hasCopy[origin] = 1;
      hasOrigin[id] = 1;
      yield [source.firstId + origin, target.firstId + id];
    }
  }
}

function* unpaired(
  table: TableReversal,
  valuesOf: Match['oldValues'],
  isPaired: Uint8Array,
): Generator<[id: number, text: string]> {
  for (const change of table.changes()) {
    const values = isPaired[change.id] ? undefined : valuesOf(change);
    if (values !== undefined) yield [change.id, values.map(literalOf).join()];
  }
}

/** Disjoint sets of ids (union-find). */
class Groups {
  readonly #parents: Int32Array;

  constructor(idLimit: number) {
    this.#parents = new Int32Array(idLimit);
  }

  join(a: number, b: number): void {
    const root = this.of(a) || a;
    this.#parents[root] = root;
    this.#parents[this.of(b) || b] = root;
  }

  /** Returns the group's representative, or 0 for an id that was never joined. */
  of(id: number): number {
    const parents = this.#parents;
    let at = id;
    for (; parents[at] !== at; at = parents[at] ?? 0) parents[at] = parents[parents[at] ?? 0] ?? 0;
    return at;
  }
}
