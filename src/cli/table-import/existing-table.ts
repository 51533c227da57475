import type { DatabaseConnection } from '../../../packages/client/src/database-connection.ts';
import { UsageError } from '../../base/errors.ts';
import { shown } from './table.ts';

/** A column of a table that exists. */
export interface ExistingColumn {
  readonly name: string;
  /** The type as it is written in the schema. */
  readonly declared: string;
  /**
   * SQLite's affinity (https://www.sqlite.org/datatype3.html#type_affinity), refined by what the
   * declared type means to people. `other` has numeric affinity but may hold text, like DATE.
   */
  readonly kind: 'integer' | 'real' | 'decimal' | 'boolean' | 'other' | 'text' | 'blob' | 'any';
  readonly hasDefault: boolean;
}

/** The table that gets the rows, if it exists. */
export class ExistingTable {
  readonly name: string;
  /** Those that a statement can set. */
  readonly columns: readonly ExistingColumn[];

  static async find(
    connection: DatabaseConnection,
    name: string,
    signal: AbortSignal | undefined,
  ): Promise<ExistingTable | undefined> {
    const sql = "SELECT name, type, coalesce(dflt_value, '') FROM pragma_table_info(?)";
    const columns: ExistingColumn[] = [];
    for await (const { rows } of connection.query(sql, [{ type: 'text', value: name }], signal)) {
      for (const row of rows) {
        const [column = '', type = '', fallback] = row.map((cell) =>
          cell.type === 'text' ? cell.value : '',
        );
        columns.push({
          name: column,
          declared: type,
          kind: kindOf(type),
          hasDefault: fallback !== '',
        });
      }
    }
    return columns.length === 0 ? undefined : new ExistingTable(name, columns);
  }

  private constructor(name: string, columns: readonly ExistingColumn[]) {
    this.name = name;
    this.columns = columns;
  }

  /** The column that a file means. Case and surrounding spaces do not matter. */
  find(name: string): ExistingColumn | undefined {
    return (
      this.columns.find((column) => column.name === name) ??
      this.columns.find((column) => keyOf(column.name) === keyOf(name))
    );
  }

  /** The error for a column of a file that the table lacks. */
  lacks(place: string, name: string, advice = ''): UsageError {
    const names = this.columns.map((column) => column.name).join(', ');
    return new UsageError(
      `${place}: ${this.name} has no column ${shown(name)}, only ${names}${advice}`,
    );
  }
}

/** Names for the columns of a new table: none is empty, and no two are the same for SQLite. */
export function distinctNames(given: readonly string[]): string[] {
  const wanted = given.map((name, i) => name.replaceAll('\0', '').trim() || `column_${i + 1}`);
  const reserved = new Set(wanted.map(keyOf));
  const taken = new Set<string>();
  return wanted.map((first) => {
    let name = first;
    for (let n = 2; taken.has(keyOf(name)) || (name !== first && reserved.has(keyOf(name))); n++) {
      name = `${first}_${n}`;
    }
    taken.add(keyOf(name));
    return name;
  });
}

function keyOf(name: string): string {
  return name.trim().normalize().toLowerCase();
}

function kindOf(type: string): ExistingColumn['kind'] {
  if (/INT/i.test(type)) return 'integer';
  if (/CHAR|CLOB|TEXT/i.test(type)) return 'text';
  if (/^$|^ANY$/i.test(type)) return 'any';
  if (/BLOB|BINARY|BYTEA/i.test(type)) return 'blob';
  if (/REAL|FLOA|DOUB/i.test(type)) return 'real';
  if (/BOOL/i.test(type)) return 'boolean';
  return /DEC|NUMERIC|NUMBER|MONEY/i.test(type) ? 'decimal' : 'other';
}
