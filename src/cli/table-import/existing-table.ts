import { UsageError } from '../../base/errors.ts';
import type { DatabaseConnection } from '../../client/internal.ts';
import { shown } from './table.ts';

/** A column of an existing table. */
export interface ExistingColumn {
  readonly name: string;
  /** The type as written in the schema. */
  readonly declared: string;
  /**
   * The column's SQLite affinity (https://www.sqlite.org/datatype3.html#type_affinity), refined by
   * the conventional meaning of its declared type. The value `other` stands for types such as DATE,
   * which have numeric affinity but often hold text.
   */
  readonly kind: 'integer' | 'real' | 'decimal' | 'boolean' | 'other' | 'text' | 'blob' | 'any';
  readonly hasDefault: boolean;
  /** SQLite computes a generated column, so its values in the file are ignored. */
  readonly isGenerated: boolean;
}

/** The target table of an import, if it already exists. */
export class ExistingTable {
  readonly name: string;
  /** The columns that an INSERT can set. */
  readonly columns: readonly ExistingColumn[];
  /** The columns that `SELECT *` returns, including generated ones. */
  readonly allColumns: readonly ExistingColumn[];

  static async find(
    connection: DatabaseConnection,
    name: string,
    signal: AbortSignal | undefined,
  ): Promise<ExistingTable | undefined> {
    const sql = `SELECT name, type, coalesce(dflt_value, ''), CAST(hidden AS TEXT)
      FROM pragma_table_xinfo(?) WHERE hidden <> 1`;
    const columns: ExistingColumn[] = [];
    for await (const { rows } of connection.query(sql, [{ type: 'text', value: name }], signal)) {
      for (const row of rows) {
        const [column = '', type = '', fallback, hidden] = row.map((cell) =>
          cell.type === 'text' ? cell.value : '',
        );
        const isGenerated = hidden !== '0';
        columns.push({
          name: column,
          declared: type,
          // Treat the ignored cells of a generated column as text, so that they can neither fail to
          // convert nor affect format detection.
          kind: isGenerated ? 'text' : kindOf(type),
          isGenerated,
          hasDefault: fallback !== '',
        });
      }
    }
    return columns.length === 0 ? undefined : new ExistingTable(name, columns);
  }

  private constructor(name: string, columns: readonly ExistingColumn[]) {
    this.name = name;
    this.allColumns = columns;
    this.columns = columns.filter(({ isGenerated }) => !isGenerated);
  }

  /** Returns a view of the table in which these columns take booleans and blobs as written. */
  withoutConversion(names: readonly string[]): ExistingTable {
    const columns = this.allColumns.map((column): ExistingColumn => {
      if (!names.includes(column.name)) return column;
      if (column.kind === 'boolean') return { ...column, kind: 'other' };
      return column.kind === 'blob' ? { ...column, kind: 'any' } : column;
    });
    return new ExistingTable(this.name, columns);
  }

  /**
   * Finds the column that a name in the file refers to, ignoring case and surrounding whitespace.
   */
  find(name: string): ExistingColumn | undefined {
    return (
      this.allColumns.find((column) => column.name === name) ??
      this.allColumns.find((column) => keyOf(column.name) === keyOf(name))
    );
  }

  /** Returns a warning for each of the file's columns that is ignored because it is generated. */
  generatedWarnings(names: readonly string[]): string[] {
    return names
      .filter((name) => this.find(name)?.isGenerated)
      .map((name) => `${name} is a generated column: its values were computed, not loaded`);
  }

  /** Returns the error for a column in the file that the table doesn't have. */
  lacks(location: string, name: string, advice = ''): UsageError {
    const names = this.columns.map((column) => column.name).join(', ');
    return new UsageError(
      `${location}: ${this.name} has no column ${shown(name)}, only ${names}${advice}`,
    );
  }
}

/** Returns column names for a new table that are non-empty and that SQLite considers distinct. */
export function distinctNames(given: readonly string[]): string[] {
  const wanted = given.map((name, i) => cleaned(name) || `column_${i + 1}`);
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

/** Returns a warning for each duplicate column name that `distinctNames` changed. */
export function renameWarnings(given: readonly string[], names: readonly string[]): string[] {
  return given
    .map(cleaned)
    .flatMap((name, i) =>
      name === '' || name === names[i] || names[i] === undefined
        ? []
        : `the name ${shown(name)} appears more than once: column ${i + 1} is called ${names[i]}`,
    );
}

function cleaned(name: string): string {
  return name.replaceAll('\0', '').trim();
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
  return /DEC|NUMERIC|NUMBER|MONEY|CURRENCY/i.test(type) ? 'decimal' : 'other';
}
