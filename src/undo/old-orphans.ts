import { foldedName, quotedName } from '../base/sql-names.ts';
import type { SchemaEntry } from '../changes/diff/schema.ts';
import type { RowFile } from './row-file.ts';
import { RowList } from './row-list.ts';
import { type ForeignKey, hasParent } from './table-shape.ts';
import type { Upload } from './upload.ts';
import { unlessFailing, type VersionSql } from './version-sql.ts';

/**
 * The rows that violated a foreign key before the range, as rows written with foreign keys off often
 * do. An undo may return them to that state.
 */
export class OldOrphans {
  readonly upload: Upload;
  readonly #key: ForeignKey;
  /** The columns that identify a child. */
  readonly #id: readonly string[];

  /**
   * Returns undefined if there were none, or if SQLite cannot tell.
   * @param number tells the temporary tables of different keys apart
   */
  static find(
    key: ForeignKey,
    { definition: { keyNames, rowidNames } }: SchemaEntry,
    before: VersionSql,
    file: RowFile,
    number: number,
  ): OldOrphans | undefined {
    const id = keyNames.length > 0 ? keyNames : rowidNames.slice(0, 1);
    const values = key.from.map((name) => `c.${quotedName(name)}`);
    const query = `SELECT ${textOf('c', key.from)}, ${textOf('c', [...id, ...key.from])}
      FROM main.${quotedName(key.child)} c
      WHERE ${values.map((value) => `${value} NOT NULL`).join(' AND ')} AND NOT ${hasParent(key, values)}`;
    const found = unlessFailing(() => new RowList(file, before.rows(query)));
    return found?.size ? new OldOrphans(key, id, found, number) : undefined;
  }

  private constructor(key: ForeignKey, id: readonly string[], found: RowList, number: number) {
    this.#key = key;
    this.#id = id;
    this.upload = {
      table: `temp.dqlited_undo_orphans_${number}`,
      columns: ['reference', 'child'],
      rows: () => found.numbered(),
    };
  }

  /** Returns whether these are the orphans of a key in the live schema. */
  belongTo(key: ForeignKey): boolean {
    const nameOf = ({ child, from, parent }: ForeignKey): string =>
      JSON.stringify([child, parent, ...from].map(foldedName));
    return nameOf(key) === nameOf(this.#key);
  }

  /** The condition that the row with this alias refers to a parent that was missing already. */
  hasReferenceOf(alias: string): string {
    return `${textOf(alias, this.#key.from)} IN (SELECT reference FROM ${this.upload.table})`;
  }

  /** The condition that the row with this alias is one of the orphans, with the same reference. */
  includes(alias: string): string {
    return `${textOf(alias, [...this.#id, ...this.#key.from])} IN (SELECT child FROM ${this.upload.table})`;
  }
}

/** Unlike a row value, a text is never NULL, and no affinity or collation applies to it. */
function textOf(alias: string, columns: readonly string[]): string {
  return columns.map((name) => `quote(${alias}.${quotedName(name)})`).join(" || ',' || ");
}
