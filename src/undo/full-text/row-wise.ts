import { foldedName, type Token } from '../../base/sql-tokens.ts';
import { mentions } from '../../base/table-text.ts';
import type { SchemaEntry } from '../../changes/diff/schema.ts';
import type { TableReversal } from '../table-reversal.ts';
import { changesAny, inputsOf, tokensOfTriggers } from './index-ties.ts';
import type { IndexTrigger } from './index-trigger.ts';

/** An FTS5 table without external content, and what an undo writes. */
export interface FedIndex {
  readonly name: string;
  /** The triggers that write to it, on any table. */
  readonly triggers: readonly IndexTrigger[];
  readonly reversals: readonly TableReversal[];
  readonly schema: readonly SchemaEntry[];
}

/**
 * Returns whether writes since the commit may have left the index different from what they would have
 * without the commit. An undo rules that out in one case only: each document follows one row, which the
 * undo reverses along with it. A later write to such a row is a conflict, or `LaterEdits` repeats it.
 */
export function mayMissLaterWrites({ name, reversals, schema, triggers }: FedIndex): boolean {
  const [first] = triggers;
  if (first === undefined || triggers.every(({ isLog }) => isLog)) return false;
  const reversalOf = (table: string): TableReversal | undefined =>
    reversals.find(({ shape }) => foldedName(shape.name) === foldedName(table));
  const [documents, rows] = [reversalOf(name), reversalOf(first.table)];
  const queried = queriedIn(inputsOf(triggers, schema));
  const read = schema
    .filter((one) => one.hasRows || one.isVirtual)
    .map((one) => one.name)
    .filter((table) => table !== name && mentions(queried, [table]));
  const sources = [...triggers.map(({ table }) => table), ...read];
  const changesSource = sources
    .flatMap((table) => reversalOf(table) ?? [])
    .some((one) => changesAny(one, inputsOf(triggers, schema), schema));
  if (documents === undefined && !changesSource) return false;
  return (
    read.length > 0 ||
    triggers.some(({ table }) => foldedName(table) !== foldedName(first.table)) ||
    rows === undefined ||
    outnumber(documents, rows) ||
    missesEdits(triggers, rows)
  );
}

/** Returns the tokens at which a query may name a table. */
function queriedIn(tokens: readonly Token[], isInQuery = false): Token[] {
  let hasBegun = isInQuery;
  return tokens.flatMap((token, at) => {
    const [earlier, previous] = [tokens[at - 2]?.word ?? '', tokens[at - 1]?.word];
    if (token.kind === 'semicolon') hasBegun = false;
    if (previous === 'FROM' && !['DELETE', 'DISTINCT'].includes(earlier)) hasBegun = true;
    if (token.inner !== undefined) return queriedIn(token.inner, hasBegun);
    const isColumn = ['OLD', 'NEW'].includes(earlier) && previous === '.';
    return (hasBegun || previous === 'IN') && !isColumn ? [token] : [];
  });
}

/** If so, the commit has also written to the index directly, or a row has several documents. */
function outnumber(documents: TableReversal | undefined, { counts }: TableReversal): boolean {
  const {
    delete: deleted = 0,
    insert: inserted = 0,
    update: updated = 0,
  } = documents?.counts ?? {};
  return (
    deleted + updated > counts.delete + counts.update || inserted > counts.insert + counts.update
  );
}

/** Returns whether a reverted row has a column that the triggers read, but do not fire on. */
function missesEdits(triggers: readonly IndexTrigger[], rows: TableReversal): boolean {
  const updating = triggers.filter(({ event }) => event === 'UPDATE');
  if (rows.counts.update === 0 || updating.some((one) => one.firingColumns.length === 0))
    return false;
  const [read, firing] = [tokensOfTriggers(updating), updating.flatMap((one) => one.firingColumns)];
  return rows.shape.columns.some(
    ({ isKey, name }) => !isKey && mentions(read, [name]) && !mentions(firing, [name]),
  );
}
