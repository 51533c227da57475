import { internalHint } from '../base/sql-hints.ts';
import { foldedName } from '../base/sql-names.ts';
import type { Value } from '../protocol/values.ts';
import { flatTokensOf, type Token } from './tokens.ts';

/** A row of `sqlite_schema`. */
export interface SchemaObject {
  readonly type: string;
  readonly name: string;
  readonly table: string;
  readonly sql: string;
}

/** Everything in a database that determines query plans. It contains none of the rows. */
export interface Schema {
  readonly objects: readonly SchemaObject[];
  /** The rows of `sqlite_stat1`: table, index (empty if there is none) and statistics. */
  readonly statistics: readonly (readonly string[])[];
  /** False if a double-quoted name that matches no column is an error. */
  readonly allowsQuotedStrings?: boolean;
}

/** A line of `EXPLAIN QUERY PLAN`, with the lines below it. */
export interface PlanStep {
  readonly detail: string;
  readonly steps: readonly PlanStep[];
}

/** Runs a query on the database, and calls `onRow` with each row. */
export type Query = (sql: string, onRow: (row: readonly Value[]) => void) => Promise<unknown>;

/** Reads a database's schema and planner statistics. */
export async function readSchema(query: Query): Promise<Schema> {
  const objects = await readObjects(query);
  const isAnalyzed = objects.some(({ name }) => name === 'sqlite_stat1');
  const statistics = isAnalyzed
    ? await rowsOf(query, 'SELECT tbl, idx, stat FROM main.sqlite_stat1')
    : [];
  return { objects, statistics, allowsQuotedStrings: await allowsQuotedStrings(query) };
}

export async function readObjects(query: Query): Promise<SchemaObject[]> {
  const rows = await rowsOf(
    query,
    'SELECT type, name, tbl_name, sql FROM main.sqlite_master WHERE sql IS NOT NULL ORDER BY rowid',
  );
  return rows.map(([type = '', name = '', table = '', sql = '']) => ({ type, name, table, sql }));
}

/** Returns the connection's rule. A server that does not know this pragma has C dqlite's. */
export async function allowsQuotedStrings(query: Query): Promise<boolean> {
  return (await rowsOf(query, 'PRAGMA double_quoted_strings'))[0]?.[0] !== 'off';
}

async function rowsOf(query: Query, sql: string): Promise<string[][]> {
  const rows: string[][] = [];
  await query(internalHint + sql, (row) => {
    rows.push(row.map((value) => (value.type === 'null' ? '' : String(value.value))));
  });
  return rows;
}

/**
 * Returns the objects that a statement may depend on, so that the cost of explaining it does not
 * grow with the rest of the schema. Anything whose name occurs counts, which errs toward too many.
 * @param writes whether triggers and foreign keys matter
 */
export function objectsFor(
  statement: readonly Token[],
  { objects }: Schema,
  writes: boolean,
): SchemaObject[] {
  const usable = objects.filter(({ type }) => writes || type !== 'trigger');
  // This table exists only as a side effect of others.
  if (statement.some(({ name }) => name === 'sqlite_sequence')) return usable;
  const byName = new Map<string, SchemaObject[]>();
  for (const object of usable) {
    const parents = writes && object.type === 'table' ? parentsOf(object) : [];
    for (const name of [foldedName(object.name), foldedName(object.table), ...parents]) {
      const list = byName.get(name) ?? [];
      list.push(object);
      byName.set(name, list);
    }
  }
  const found = new Set<SchemaObject>();
  const names = new Set(statement.map(({ name }) => name));
  for (const name of names) {
    for (const object of byName.get(name ?? '') ?? []) {
      if (found.has(object)) continue;
      found.add(object);
      const tokens = flatTokensOf(object.sql);
      for (const [at, token] of tokens.entries()) {
        if (writes || tokens[at - 1]?.word !== 'REFERENCES') names.add(token.name);
      }
      // Only its virtual table marks a shadow table as one, which must not be given an index.
      if (object.type === 'table') names.add(foldedName(object.name).replace(/_[^_]*$/, ''));
    }
  }
  return usable.filter((object) => found.has(object));
}

function parentsOf({ sql }: SchemaObject): string[] {
  const tokens = flatTokensOf(sql);
  return tokens.flatMap(({ name }, i) =>
    tokens[i - 1]?.word === 'REFERENCES' ? (name ?? []) : [],
  );
}
