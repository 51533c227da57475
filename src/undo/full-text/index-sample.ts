import type { SqlValue } from '../../changes/diff/change.ts';
import { quotedName } from '../../formats/sql-names.ts';
import type { Row } from '../version-diff.ts';
import type { VersionSql } from '../version-sql.ts';
import type { ContentTable } from './earlier-index.ts';
import type { IndexSql } from './index-sql.ts';

/** The most documents of each kind that a sample holds. */
const maxPerKind = 50;

/** Runs SQL on the live database. */
interface LiveSql {
  exec(sql: string): Promise<unknown>;
  query(sql: string): Promise<Row[]>;
}

/** The row and the entries of each document, as texts. */
type Documents = Map<string, { row: string; entries: string[] }>;

/**
 * Some documents of an index at the end of a range. Ordinary writes change a document's entries
 * together with its row, so a document with the same row but other entries shows that the index has
 * been built again.
 */
export class IndexSample {
  /** Whether the index had no entries at all. */
  readonly wasEmpty: boolean;
  readonly #sql: IndexSql;
  readonly #query: string;
  readonly #documents: Documents;

  /**
   * Takes the documents that a rebuild most likely changes: those that the range has written, those
   * without a row, the rows without entries, and some others.
   * @throws DqliteError
   */
  constructor(sql: IndexSql, source: ContentTable, written: Iterable<SqlValue>, after: VersionSql) {
    const [table, id] = [`main.${quotedName(source.name)} t`, `t.${quotedName(source.idColumn)}`];
    const ids = new Set<bigint>();
    const take = (values: Iterable<SqlValue>): void => {
      const limit = ids.size + maxPerKind;
      for (const value of values)
        if (typeof value === 'bigint' && ids.add(value).size >= limit) return;
    };
    take(written);
    after.exec(sql.createTerms);
    const [rows, indexed] = [`SELECT ${id} FROM ${table}`, sql.documents];
    for (const query of [`${indexed} EXCEPT ${rows}`, `${rows} EXCEPT ${indexed}`, indexed]) {
      take([...after.rows(`${query} LIMIT ${maxPerKind}`)].flat());
    }
    const list = [...ids].join();
    const values = source.columns.map((name) => `hex(quote(t.${quotedName(name)}))`);
    this.wasEmpty = [...after.rows(`${indexed} LIMIT 1`)].length === 0;
    this.#sql = sql;
    this.#query = `SELECT ${id} || '', ${values.join(" || ',' || ")}, NULL FROM ${table} WHERE ${id} IN (${list})
      UNION ALL SELECT doc || '', NULL, entry FROM (${sql.entries}) WHERE doc IN (${list})`;
    this.#documents = documentsOf(after.rows(this.#query));
  }

  /** Compares the sample with the live index. It takes no lock. */
  async isRebuilt(leader: LiveSql): Promise<boolean> {
    await leader.exec(this.#sql.createTerms);
    const live = documentsOf(await leader.query(this.#query));
    await leader.exec(`DROP TABLE ${this.#sql.terms}`);
    return [...this.#documents.keys(), ...live.keys()].some((id) => {
      const [old = missing, now = missing] = [this.#documents.get(id), live.get(id)];
      return old.row === now.row && old.entries.toSorted().join() !== now.entries.toSorted().join();
    });
  }
}

const missing = { row: '', entries: [] };

function documentsOf(rows: Iterable<Row>): Documents {
  const documents: Documents = new Map();
  for (const [id, row, entry] of rows) {
    const document = documents.get(String(id)) ?? { row: '', entries: [] };
    documents.set(String(id), document);
    if (entry === null) document.row = String(row);
    else document.entries.push(String(entry));
  }
  return documents;
}
