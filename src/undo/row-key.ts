import { UsageError } from '../base/errors.ts';
import { foldedName } from '../base/sql-names.ts';
import { escaped } from '../base/terminal-text.ts';
import type { RowChange, SqlValue } from '../changes/diff/change.ts';
import type { SchemaQueries } from '../changes/diff/table-definition.ts';
import { bytesOf } from './literals.ts';
import type { Versions } from './page-journal.ts';
import { locatedByKey, shapeOf } from './table-shape.ts';
import { schemaOf, tableIn } from './version-diff.ts';

/** SQLite's collations under which different texts are equal, each with a text's normal form. */
const normalForms: Readonly<Record<string, (text: string) => string>> = {
  nocase: foldedName,
  rtrim: (text) => text.replace(/(?<! ) +$/, ''),
};

/** Selects the changes to one row by its key, which a user has typed as one word per column. */
export class RowKey {
  readonly #words: readonly string[];
  readonly #queries: SchemaQueries;
  /** A rebuilt table may have another key, so the words only need to fit one of those seen. */
  #hasFit = false;
  #last: RowChange | undefined;

  constructor(words: readonly string[], queries: SchemaQueries) {
    this.#words = words;
    this.#queries = queries;
  }

  matches(change: RowChange, versions: Versions): boolean {
    this.#last = change;
    if (change.key.length !== this.#words.length) return false;
    this.#hasFit = true;
    return change.key.every((value, at) => {
      const word = this.#words[at] ?? '';
      if (spells(word, value)) return true;
      if (typeof value !== 'string') return false;
      return Object.entries(normalForms).some(
        ([name, normal]) =>
          normal(word) === normal(value) && this.#collationOf(change, at, versions) === name,
      );
    });
  }

  /** @throws UsageError if rows have been seen, and none had a key of as many columns */
  check(): void {
    if (this.#hasFit || this.#last === undefined) return;
    const { keyColumns, table } = this.#last;
    const key = escaped(`the key of ${table} is (${keyColumns.join(', ')})`);
    throw new UsageError(`${key}: pass one --key for each of its columns, in that order`);
  }

  #collationOf({ op, table }: RowChange, at: number, versions: Versions): string | undefined {
    const pages = op === 'delete' ? versions.before : versions.after;
    const entry = tableIn(schemaOf(pages, this.#queries), table);
    return entry && locatedByKey(shapeOf(entry), entry, [], this.#queries).locator[at]?.collation;
  }
}

/** The stored value's type decides how the word is read, so the text `007` differs from `7`. */
function spells(word: string, value: SqlValue): boolean {
  if (typeof value === 'string' || value === null) return value === word;
  if (typeof value === 'bigint') return /^-?\d+$/.test(word) && BigInt(word) === value;
  if (typeof value === 'number') return word.trim() !== '' && Number(word) === value;
  return word.toLowerCase() === `x'${bytesOf(value).toString('hex')}'`;
}
