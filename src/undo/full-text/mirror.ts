import { foldedName, quotedName } from '../../base/sql-names.ts';
import { tokensOf } from '../../base/sql-tokens.ts';
import { mentions } from '../../base/table-text.ts';
import type { SchemaEntry } from '../../changes/diff/schema.ts';
import { fullTextOf } from '../table-shape.ts';
import { tableIn } from '../version-diff.ts';
import { type Copy, copiesOf } from './plain-triggers.ts';

/** Evidence about an index: `command`, if there is one, must succeed, and then `condition` must hold. */
export interface IndexStep {
  readonly command?: string;
  readonly condition: string;
}

/** An FTS5 index to which plain triggers copy every row of one table. */
export interface Mirror {
  readonly index: SchemaEntry;
  readonly table: SchemaEntry;
  /** Shows that the index equals the table. Its command fails with SQLITE_CORRUPT_VTAB otherwise. */
  readonly comparison: IndexStep;
  /** Makes the index equal to the table. */
  readonly refill: readonly IndexStep[];
}

/** Returns undefined unless all of these triggers copy the same columns of one table to the index. */
export function mirrorOf(
  index: SchemaEntry,
  triggers: readonly SchemaEntry[],
  schema: readonly SchemaEntry[],
): Mirror | undefined {
  const fullText = fullTextOf(index);
  if (fullText === undefined || mentions(tokensOf(index.sql), ['locale'])) return undefined;
  const { content, idColumn, shape } = fullText;
  const table = tableIn(schema, content ?? triggers[0]?.table ?? '');
  if (!table?.hasRows || triggers.length === 0) return undefined;
  const { rowidColumn, rowidNames } = table.definition;
  const columns = ['rowid', ...shape.columns.map(({ name }) => foldedName(name))];
  const copies: Copy[] = (content === undefined ? [] : columns).map((name, at) => [
    name,
    at === 0 ? foldedName(idColumn) : name,
  ]);
  for (const trigger of triggers) {
    const own = tableIn(schema, trigger.table) === table && copiesOf(trigger, index.name);
    if (!own) return undefined;
    copies.push(...own);
  }
  const canonical = (name: string): string =>
    foldedName(rowidNames.includes(name) ? (rowidColumn?.name ?? rowidNames[0] ?? name) : name);
  const sources = columns.map((name) => [
    ...new Set(copies.flatMap(([to, from]) => (to === name ? canonical(from) : []))),
  ]);
  if (sources.some(({ length }) => length !== 1)) return undefined;
  if (copies.some(([to]) => !columns.includes(to))) return undefined;
  const steps = content
    ? externalSteps(index)
    : ownTextSteps(index, columns, table, sources.flat());
  return { index, table, ...steps };
}

type Steps = Pick<Mirror, 'comparison' | 'refill'>;

function externalSteps(index: SchemaEntry): Steps {
  const name = quotedName(index.name);
  const step = (values: string): IndexStep => ({
    command: `INSERT INTO main.${name} (${name}, rank) VALUES (${values})`,
    condition: 'changes() = 1',
  });
  return { comparison: step("'integrity-check', 1"), refill: [step("'rebuild', NULL")] };
}

/** Both lists of columns begin with the id. */
function ownTextSteps(
  index: SchemaEntry,
  columns: readonly string[],
  table: SchemaEntry,
  sources: readonly string[],
): Steps {
  const [to, from] = [`main.${quotedName(index.name)}`, `main.${quotedName(table.name)}`];
  const values = (names: readonly string[]): string[] => names.map((one) => `t.${quotedName(one)}`);
  // The values 1 and 1.0 are equal, but have different tokens.
  const exact = (names: readonly string[], source: string): string =>
    `SELECT ${values(names).map((one, at) => `+${one} COLLATE BINARY AS c${at}, typeof(${one})`)} FROM ${source} t`;
  const [documents, rows] = [exact(columns, to), exact(sources, from)];
  const [stale, missing] = [`${documents} EXCEPT ${rows}`, `${rows} EXCEPT ${documents}`];
  const condition = `NOT EXISTS (${stale}) AND NOT EXISTS (${missing})`;
  const insert = `INSERT INTO ${to} (${columns.map(quotedName)}) SELECT ${columns.map((_, at) => `c${at}`)} FROM (${missing})`;
  return {
    comparison: { condition },
    refill: [
      { command: `DELETE FROM ${to} WHERE rowid IN (SELECT c0 FROM (${stale}))`, condition: '1' },
      { command: insert, condition },
    ],
  };
}
