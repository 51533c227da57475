import { quotedName, quotedText } from '../../formats/sql-names.ts';

/**
 * The SQL that reads an FTS5 index, whether in the archive or on the server. An *entry* is one
 * occurrence of a term in a document, or the document's size, on which its rank depends. Of any other
 * virtual table, an undo knows only the name and at most the `layout`.
 */
export class IndexSql {
  readonly name: string;
  /** The temporary table that lists the occurrences. */
  readonly terms: string;
  readonly #module: string;
  readonly #hasSizes: boolean;
  readonly #hasOffsets: boolean;

  /** @param number tells the temporary tables of different indexes apart */
  constructor(
    name: string,
    module: string,
    stores: { sizes: boolean; offsets: boolean },
    number: number,
  ) {
    this.name = name;
    this.terms = `temp.dqlited_undo_terms_${number}`;
    this.#module = module;
    this.#hasSizes = stores.sizes;
    this.#hasOffsets = stores.offsets;
  }

  /** Names the index in messages. */
  get label(): string {
    return `the ${this.#module.startsWith('fts') ? 'full-text index' : 'virtual table'} ${this.name}`;
  }

  /** Whether SQL can list the entries. */
  get isReadable(): boolean {
    return this.#module === 'fts5';
  }

  /** The expression for the directory of a full-text index's segments, which every write changes. */
  get layout(): string | undefined {
    if (this.isReadable)
      return `(SELECT group_concat(hex(block)) FROM ${this.#shadow('data')} WHERE id IN (1, 10))`;
    if (!this.#module.startsWith('fts')) return undefined;
    return `((SELECT group_concat(level || ' ' || idx || ' ' || end_block || ' ' || hex(root)) FROM ${this.#shadow('segdir')})
    || (SELECT ' ' || total(blockid * length(block)) FROM ${this.#shadow('segments')}))`;
  }

  /** The query for the id of each indexed document, as `doc`. */
  get documents(): string {
    return this.#hasSizes
      ? `SELECT id AS doc FROM ${this.#shadow('docsize')}`
      : `SELECT DISTINCT doc FROM ${this.terms}`;
  }

  get createTerms(): string {
    return `CREATE VIRTUAL TABLE IF NOT EXISTS ${this.terms} USING fts5vocab (main, ${quotedText(this.name)}, instance)`;
  }

  /** This statement fails unless the index has exactly the entries that a rebuild would give it. */
  get checkMirror(): string {
    return this.#command("'integrity-check', 1");
  }

  get rebuild(): string {
    return this.#command("'rebuild', NULL");
  }

  /** The query for each `doc` and `entry`. It is sorted by the entry's first word, and then by doc. */
  get entries(): string {
    const terms = `SELECT doc, hex(term) || ' ' || hex(col) || ' ' || ifnull("offset", '') AS entry FROM ${this.terms}`;
    const sizes = `SELECT id, 'size ' || hex(sz) FROM ${this.#shadow('docsize')}`;
    return this.#hasSizes ? `${terms}\n    UNION ALL ${sizes}` : terms;
  }

  /**
   * The expression for how far the index's own totals are off, as a weighted sum. Record 1 has them as
   * varints: the number of documents, and then the number of tokens in each column. FTS5 counts every
   * insert and delete, even of text that it has already or never had, and ranks by those totals.
   */
  get miscount(): string {
    const weight = 1009;
    // Without sizes, only an index with offsets tells how many tokens it has.
    const perToken = this.#hasOffsets ? weight : 0;
    const [measured, weightAt] = this.#hasSizes
      ? [
          `SELECT '01' || hex(sz), -count(*) FROM ${this.#shadow('docsize')} GROUP BY sz`,
          `1 + (position - 1) * ${weight}`,
        ]
      : [
          `SELECT '01', -count(DISTINCT doc) - count(*) * ${perToken} FROM ${this.terms}`,
          `iif(position = 1, 1, ${perToken})`,
        ];
    const digit = (at: number): string => `(instr('0123456789ABCDEF', substr(rest, ${at}, 1)) - 1)`;
    return `(WITH RECURSIVE record (rest, factor) AS (
      SELECT hex(block), 1 FROM ${this.#shadow('data')} WHERE id = 1 UNION ALL ${measured}),
    varint (rest, factor, position, value, whole) AS (
      SELECT rest, factor, 0, 0, 1 FROM record UNION ALL
      SELECT substr(rest, 3), factor, position + whole, iif(whole, 0, 128 * value) + ${digit(1)} % 8 * 16 + ${digit(2)}, rest < '8'
      FROM varint WHERE rest <> '')
    SELECT sum(factor * value * (${weightAt})) FROM varint WHERE whole)`;
  }

  /** The expression for a checksum of the documents that are not in this table of ids, if any. */
  checksumWithout(documents?: string): string {
    const filter = documents ? ` WHERE doc NOT IN (SELECT id FROM ${documents})` : '';
    return `(SELECT count(*) || ' ' || total((doc % 65521 + ifnull("offset", 0)) * (unicode(term) + length(term)))
    FROM ${this.terms}${filter})`;
  }

  #command(values: string): string {
    const name = quotedName(this.name);
    return `INSERT INTO main.${name} (${name}, rank) VALUES (${values})`;
  }

  #shadow(suffix: string): string {
    return `main.${quotedName(`${this.name}_${suffix}`)}`;
  }
}
