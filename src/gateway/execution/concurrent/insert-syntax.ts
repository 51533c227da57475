import { mainKeyword } from '../../../base/sql-kinds.ts';
import type { SqlText } from '../../../base/sql-lexer.ts';
import { SqlLexer } from '../../../base/sql-lexer.ts';

/** A value in an INSERT: the NULL keyword, a parameter index, or any other expression. */
export type InsertedValue = 'null' | number | 'other';

/** One row of a VALUES clause. Each `at` is the offset of the first token. */
export interface InsertedRow {
  readonly at: number;
  readonly values: readonly { readonly at: number; readonly value: InsertedValue }[];
}

/** A parsed INSERT or REPLACE statement that SQLite has already compiled. */
export interface Insert {
  readonly schema: string | undefined;
  readonly table: string;
  /** The listed columns, or undefined if the statement fills all columns. */
  readonly columns: readonly string[] | undefined;
  /** The offset of the column list, if there is one. */
  readonly columnsAt: number;
  /** The offset of the VALUES, DEFAULT VALUES or SELECT. */
  readonly sourceAt: number;
  /** The rows of the VALUES clause. Empty for DEFAULT VALUES and for a SELECT. */
  readonly rows: readonly InsertedRow[];
  /** True for DEFAULT VALUES. */
  readonly isDefault: boolean;
  /** True for DEFAULT VALUES, and for VALUES that are not part of a compound SELECT. */
  readonly isPlain: boolean;
  /** True for REPLACE, for an OR clause, and for an upsert after VALUES. */
  readonly resolvesConflicts: boolean;
}

/** Parses an INSERT or REPLACE. Returns undefined for any other statement. */
export function insertOf(sql: SqlText): Insert | undefined {
  const keyword = mainKeyword(sql);
  if (keyword !== 'INSERT' && keyword !== 'REPLACE') return undefined;
  const tokens = new Tokens(sql);
  let followsInsert = false;
  for (; tokens.more && !tokens.take('INTO'); tokens.next())
    followsInsert = tokens.lexer.is('INSERT');
  const first = tokens.name();
  const [schema, table] = tokens.take('.') ? [first, tokens.name()] : [undefined, first];
  if (tokens.take('AS')) tokens.next();
  const columnsAt = tokens.start;
  const listed = tokens.list(() => tokens.name());
  const sourceAt = tokens.start;
  const isDefault = tokens.take('DEFAULT');
  const rows: InsertedRow[] = [];
  for (let more = !isDefault && tokens.take('VALUES'); more; more = tokens.take(',')) {
    const at = tokens.start;
    rows.push({
      at,
      values: tokens.list(() => ({ at: tokens.start, value: tokens.value() })) ?? [],
    });
  }
  const ends = !tokens.more || [';', 'ON', 'RETURNING'].some((next) => tokens.lexer.is(next));
  const isPlain = isDefault || (rows.length > 0 && ends);
  const columns = isDefault ? [] : listed;
  const resolvesConflicts = !followsInsert || tokens.lexer.is('ON');
  return {
    schema,
    table,
    columns,
    columnsAt,
    sourceAt,
    rows,
    isDefault,
    isPlain,
    resolvesConflicts,
  };
}

/** A token stream that numbers parameters the way SQLite does. */
export class Tokens {
  more = true;
  /** Describes the current token. */
  readonly lexer: SqlLexer;
  /** The index of the current token, if it is a parameter. */
  parameter: number | undefined;
  readonly #named = new Map<string, number>();
  #parameterCount = 0;

  constructor(sql: SqlText, offset = 0) {
    this.lexer = new SqlLexer(sql, offset);
    this.next();
  }

  /** The offset of the current token. */
  get start(): number {
    return this.lexer.start;
  }

  next(): void {
    this.more = this.lexer.next();
    this.parameter = this.lexer.kind === 'parameter' ? this.#indexOf(this.lexer.text()) : undefined;
  }

  /** Consumes the current token if it is the expected keyword or symbol. */
  take(expected: string): boolean {
    const isThere = this.lexer.is(expected);
    if (isThere) this.next();
    return isThere;
  }

  name(): string {
    const name = this.lexer.unquoted();
    this.next();
    return name;
  }

  /** Parses a parenthesized list. Returns undefined if none starts here. */
  list<Item>(item: () => Item): Item[] | undefined {
    if (!this.take('(')) return undefined;
    const items = [item()];
    while (this.take(',')) items.push(item());
    this.take(')');
    return items;
  }

  /** Consumes one expression in a list. */
  value(): InsertedValue {
    const lexer = this.lexer;
    const first = lexer.is('NULL') ? 'null' : (this.parameter ?? 'other');
    let count = 0;
    for (let depth = 0; this.more && (depth > 0 || !(lexer.is(',') || lexer.is(')'))); count++) {
      if (lexer.is('(')) depth++;
      else if (lexer.is(')')) depth--;
      this.next();
    }
    return count === 1 ? first : 'other';
  }

  #indexOf(parameter: string): number {
    const isAnonymous = parameter === '?';
    const given = parameter.startsWith('?')
      ? Number(parameter.slice(1))
      : this.#named.get(parameter);
    const index = isAnonymous || given === undefined ? this.#parameterCount + 1 : given;
    this.#named.set(parameter, index);
    this.#parameterCount = Math.max(this.#parameterCount, index);
    return index;
  }
}
