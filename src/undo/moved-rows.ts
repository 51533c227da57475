import { foldedName } from '../base/sql-tokens.ts';
import { literalOf } from './literals.ts';
import type { TableReversal } from './reversal.ts';
import type { RowFile } from './row-file.ts';
import { RowMap } from './row-map.ts';
import type { NetChange } from './table-history.ts';
import { isSameRow, type Row } from './version-diff.ts';

/** If a change that `leads` is skipped, then so is every change of its group that `follows`. */
export interface Link {
  readonly id: number;
  readonly group: number;
  readonly leads: boolean;
  readonly follows: boolean;
}

/** One way to recognize the old rows of `source` among the new rows of `target`. */
interface Match {
  readonly source: TableReversal;
  readonly target: TableReversal;
  /** Both functions return undefined for a change that does not take part. */
  readonly oldValues: (change: NetChange) => Row | undefined;
  readonly newValues: (change: NetChange) => Row | undefined;
}

/**
 * Finds the changes that must be skipped together, so that a row that has moved to another table or
 * key is neither lost nor doubled. The archive does not record moves, so rows are paired by their
 * values. A deleted row without a partner may have been transformed on the way. If it is skipped,
 * every inserted row without a partner therefore stays.
 */
export function* linksOf(tables: readonly TableReversal[], file: RowFile): Generator<Link> {
  const pairs = new Pairs(tables.reduce((sum, { history }) => sum + history.idLimit, 1));
  for (const matchOf of [withKey, withoutKey]) {
    for (const source of tables.filter(({ counts }) => counts.delete > 0)) {
      for (const target of tables.filter(({ counts }) => counts.insert + counts.update > 0)) {
        const match = matchOf(source, target);
        if (match !== undefined) pairs.add(match, new RowMap(file));
      }
    }
  }
  const groups = pairs.groups();
  for (const table of tables) {
    for (const change of table.changes()) {
      const id = table.firstId + change.id;
      const group = groups[id] || unpairedGroupOf(change);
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
  return { source, target, oldValues, newValues: (change) => change.new && [change.rowid] };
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
    source,
    target,
    oldValues: ({ old, op }) => (oldOps.includes(op) ? valuesOf(old, from) : undefined),
    newValues: ({ new: now, old, op }) => {
      // An updated row that had these values before is no copy.
      const isNew = old === undefined || !isSameRow(valuesOf(old, to), valuesOf(now, to));
      return newOps.includes(op) && isNew ? valuesOf(now, to) : undefined;
    },
  };
}

/** Pairs each old row with at most one new row. The arrays map ids to ids, and 0 means none. */
class Pairs {
  readonly #copies: Int32Array;
  readonly #origins: Int32Array;

  constructor(idLimit: number) {
    this.#copies = new Int32Array(idLimit);
    this.#origins = new Int32Array(idLimit);
  }

  /** Rows with equal values wait in a queue, so that they are paired in order. */
  add({ newValues, oldValues, source, target }: Match, queues: RowMap): void {
    const [heads, tails]: [number[], number[]] = [[], []];
    const next = new Int32Array(this.#copies.length);
    for (const [id, text] of unpaired(source, oldValues, this.#copies)) {
      const queue = queues.find(text) ?? queues.put(text, []);
      const tail = tails[queue];
      if (tail === undefined) heads[queue] = id;
      else next[tail] = id;
      tails[queue] = id;
    }
    for (const [id, text] of unpaired(target, newValues, this.#origins)) {
      const queue = queues.find(text) ?? -1;
      const origin = heads[queue];
      if (!origin) continue;
      heads[queue] = next[origin] ?? 0;
      this.#copies[origin] = id;
      this.#origins[id] = origin;
    }
  }

  /** Maps the ids in each chain of pairs to one of them. */
  groups(): Int32Array {
    const groups = new Int32Array(this.#copies.length);
    for (const [first, copy] of this.#copies.entries()) {
      if (copy === 0 || groups[first] !== 0) continue;
      groups[first] = first;
      for (const links of [this.#copies, this.#origins]) {
        for (let id = links[first]; id && groups[id] === 0; id = links[id]) groups[id] = first;
      }
    }
    return groups;
  }
}

function* unpaired(
  table: TableReversal,
  valuesOf: Match['oldValues'],
  partners: Int32Array,
): Generator<[id: number, text: string]> {
  for (const change of table.changes()) {
    const id = table.firstId + change.id;
    const values = partners[id] === 0 ? valuesOf(change) : undefined;
    if (values !== undefined) yield [id, values.map(literalOf).join()];
  }
}
