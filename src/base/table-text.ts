import { foldedName } from './sql-names.ts';
import { itemsOf, type Token, tokensOf } from './sql-tokens.ts';

// Parses a CREATE TABLE statement that SQLite has accepted. ALTER TABLE edits the stored statement
// in place, and this file also mirrors how SQLite makes those edits.

const tableConstraint = /^(CONSTRAINT|PRIMARY|UNIQUE|CHECK|FOREIGN)$/;

/** Whether an item in the body of a CREATE TABLE is a table constraint rather than a column. */
function isTableConstraint(item: readonly Token[]): boolean {
  return tableConstraint.test(item[0]?.word ?? '');
}

/** A column definition, split into its parts. */
export interface DeclaredColumn {
  readonly name: string;
  readonly type: readonly Token[];
  readonly constraints: readonly Token[];
}

const columnConstraint =
  /^(CONSTRAINT|PRIMARY|UNIQUE|CHECK|NOT|NULL|DEFAULT|COLLATE|REFERENCES|DEFERRABLE|GENERATED|AS)$/;

/** Splits a column definition into name, type and constraints. */
export function declaredColumn([name, ...rest]: readonly Token[]): DeclaredColumn {
  const found = rest.findIndex(({ word }) => columnConstraint.test(word));
  const typeEnd = found < 0 ? rest.length : found;
  return { name: name?.text ?? '', type: rest.slice(0, typeEnd), constraints: rest.slice(typeEnd) };
}

/**
 * A column definition and its position in the statement. Virtual generated columns are included.
 */
export interface ColumnText {
  readonly name: string;
  readonly tokens: readonly Token[];
  /** The offset of the column name. */
  readonly start: number;
  /** The offset of the comma or parenthesis that follows the definition. */
  readonly end: number;
}

/** A name in a REFERENCES clause. */
export interface Reference {
  readonly token: Token;
  /** The case-folded name of the parent table. */
  readonly parent: string;
  /**
   * True if the token names a column of the parent table, and false if it names the parent table
   * itself.
   */
  readonly isColumn: boolean;
}

/** The text of a CREATE TABLE statement, with the positions of its parts. */
export class TableText {
  readonly sql: string;
  readonly columns: readonly ColumnText[];
  /** All tokens in source order, including those inside parentheses. */
  readonly tokens: readonly Token[];
  /** The tokens of all table constraints. */
  readonly constraints: readonly Token[];
  readonly isStrict: boolean;
  readonly hasRowids: boolean;

  constructor(sql: string) {
    const outer = tokensOf(sql);
    const body = outer.find(({ inner }) => inner !== undefined);
    const commas = body?.inner?.filter(({ word }) => word === ',') ?? [];
    this.sql = sql;
    this.tokens = flattened(outer);
    const options = outer.filter(({ start }) => start > (body?.start ?? 0)).map(({ word }) => word);
    this.isStrict = options.includes('STRICT');
    this.hasRowids = !options.includes('WITHOUT');
    const items = itemsOf(body?.inner ?? []);
    this.constraints = items.filter(isTableConstraint).flat();
    this.columns = items.flatMap((tokens, at) => {
      const [name] = tokens;
      if (name === undefined || isTableConstraint(tokens)) return [];
      const end = commas[at]?.start ?? (body?.end ?? 0) - 1;
      return [{ name: name.text, tokens, start: name.start, end }];
    });
  }

  get references(): Reference[] {
    return this.tokens.flatMap(({ word }, at): Reference[] => {
      const table = this.tokens[at + 1];
      if (word !== 'REFERENCES' || table === undefined) return [];
      const parent = foldedName(table.text);
      const columns = this.tokens[at + 2]?.inner?.filter((token) => token.word !== ',') ?? [];
      return [table, ...columns].map((token) => ({ token, parent, isColumn: token !== table }));
    });
  }

  /** Returns the source text of a token. */
  spellingOf({ start, end }: Token): string {
    return this.sql.slice(start, end);
  }

  /**
   * Returns the text between a token and its predecessor. For an index past the last token, returns
   * the rest of the statement.
   */
  gapBefore(index: number): string {
    const previous = this.tokens[index - 1];
    const start = previous?.inner === undefined ? (previous?.end ?? 0) : previous.start + 1;
    return this.sql.slice(start, this.tokens[index]?.start);
  }

  /** Returns the statement as DROP COLUMN would rewrite it. */
  withoutColumn(index: number): TableText {
    const [column, next] = [this.columns[index], this.columns[index + 1]];
    if (column === undefined) return this;
    if (next !== undefined) return this.#without(column.start, next.start);
    return this.#without(this.sql.lastIndexOf(',', column.start), column.end);
  }

  /**
   * Undoes ADD COLUMN: returns the CREATE TABLE statement as it was when the table had only its
   * first `count` columns. Returns undefined if the remaining columns are not formatted the way ADD
   * COLUMN appends them.
   */
  beforeAdding(count: number): TableText | undefined {
    const { columns } = this;
    const isAsAppended = columns.every(
      ({ start, end, tokens }, at) =>
        at < count ||
        (this.sql.slice(columns[at - 1]?.end, start) === ', ' && tokens.at(-1)?.end === end),
    );
    const [kept, last] = [columns[count - 1], columns.at(-1)];
    if (!isAsAppended || kept === undefined || last === undefined) return undefined;
    return kept === last ? this : this.#without(kept.end, last.end);
  }

  #without(start: number, end: number): TableText {
    return new TableText(this.sql.slice(0, start) + this.sql.slice(end));
  }
}

/** Returns true if any token, at any depth, could refer to one of `names`. */
export function mentions(tokens: readonly Token[], names: readonly string[]): boolean {
  const folded = names.map(foldedName);
  return flattened(tokens).some(({ text }) => folded.includes(foldedName(text)));
}

function flattened(tokens: readonly Token[], into: Token[] = []): Token[] {
  for (const token of tokens) {
    into.push(token);
    if (token.inner !== undefined) flattened(token.inner, into);
  }
  return into;
}
