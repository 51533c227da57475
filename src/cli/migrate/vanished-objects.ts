import { foldedName } from '../../base/sql-names.ts';
import type { Migration } from './migration-files.ts';
import { creates, schemaEditsOf } from './schema-edits.ts';

/** Lists the objects that a statement has created: their type, name and table. */
export const listObjects = 'SELECT type, name, tbl_name FROM main.sqlite_master WHERE sql NOT NULL';

/** The results of `listObjects` around a file. */
export interface SchemaChange {
  readonly file: Pick<Migration, 'name' | 'schemaStatements'>;
  readonly before: readonly (readonly string[])[];
  readonly after: readonly (readonly string[])[];
}

/** A trigger or index that went with the original of a rebuilt table or view. */
export interface VanishedObject {
  readonly kind: 'trigger' | 'index';
  readonly name: string;
  readonly file: string;
  /** The file that creates it again, but is still pending after a failure. */
  readonly until?: string;
}

/**
 * Finds the triggers and indexes that consecutive files have removed without a DROP of their own,
 * and have not created again. Those of a table that is gone for good are left out.
 */
export function vanishedIn(
  changes: readonly SchemaChange[],
  pending: readonly Migration[],
): VanishedObject[] {
  const missing = new Map<string, VanishedObject>();
  /** A table may be renamed aside in one file, and dropped in the next. */
  const tablesOf = new Map<string, string[]>();
  for (const { after, before, file } of changes) {
    for (const [kind, name = '', table = ''] of before) {
      if (kind !== 'trigger' && kind !== 'index') continue;
      const key = keyOf(kind, name);
      missing.set(key, { kind, name, file: file.name });
      tablesOf.set(key, [...(tablesOf.get(key) ?? []), foldedName(table)]);
    }
    for (const [type = '', name = ''] of after) missing.delete(keyOf(type, name));
    for (const { name, type } of schemaEditsOf(file)) missing.delete(keyOf(type, name));
  }
  const tables = new Set(changes.at(-1)?.after.map(([, , table = '']) => foldedName(table)));
  return [...missing]
    .filter(([key]) => tablesOf.get(key)?.some((table) => tables.has(table)))
    .map(([, object]) => {
      const until = pending.find((file) => creates(file, object.kind, object.name))?.name;
      return until === undefined ? object : { ...object, until };
    });
}

function keyOf(type: string, name: string): string {
  return `${type} ${foldedName(name)}`;
}
