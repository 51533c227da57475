import { mainKeyword } from '../base/sql-kinds.ts';
import type { SqlText } from '../base/sql-lexer.ts';
import { SqlLexer } from '../base/sql-lexer.ts';

/** A value of an INSERT: the word NULL, the index of a parameter, or any other expression. */
export type InsertedValue = 'null' | number | 'other';

/** An INSERT or a REPLACE that SQLite has compiled. */
export interface Insert {
  readonly schema: string | undefined;
  readonly table: string;
  /** In small letters. Undefined: all columns of the table. */
  readonly columns: readonly string[] | undefined;
  /** Empty when a SELECT makes the rows. */
  readonly rows: readonly (readonly InsertedValue[])[];
}

/** Undefined: the statement is something else. */
export function insertOf(sql: SqlText): Insert | undefined {
  const keyword = mainKeyword(sql);
  if (keyword !== 'INSERT' && keyword !== 'REPLACE') return undefined;
  const tokens = new Tokens(sql);
  while (tokens.more && !tokens.take('INTO')) tokens.next();
  const first = tokens.name();
  const [schema, table] = tokens.take('.') ? [first, tokens.name()] : [undefined, first];
  if (tokens.take('AS')) tokens.next();
  const columns = tokens.list(() => tokens.name().toLowerCase());
  if (tokens.take('DEFAULT')) return { schema, table, columns: [], rows: [] };
  const rows: InsertedValue[][] = [];
  for (let more = tokens.take('VALUES'); more; more = tokens.take(',')) {
    rows.push(tokens.list(() => tokens.value()) ?? []);
  }
  return { schema, table, columns, rows };
}

/** Reads tokens, and numbers the parameters among them as SQLite does. */
class Tokens {
  more = true;
  readonly #lexer: SqlLexer;
  readonly #named = new Map<string, number>();
  #parameterCount = 0;
  /** The index of the present token, if it is a parameter. */
  #parameter: number | undefined;

  constructor(sql: SqlText) {
    this.#lexer = new SqlLexer(sql);
    this.next();
  }

  next(): void {
    this.more = this.#lexer.next();
    this.#parameter =
      this.#lexer.kind === 'parameter' ? this.#indexOf(this.#lexer.text()) : undefined;
  }

  /** Goes on if the present token is this keyword or symbol. */
  take(expected: string): boolean {
    const isThere = this.#lexer.is(expected);
    if (isThere) this.next();
    return isThere;
  }

  name(): string {
    const name = this.#lexer.unquoted();
    this.next();
    return name;
  }

  /** The items of a list in parentheses. Undefined: none begins here. */
  list<Item>(item: () => Item): Item[] | undefined {
    if (!this.take('(')) return undefined;
    const items = [item()];
    while (this.take(',')) items.push(item());
    this.take(')');
    return items;
  }

  /** Reads an expression of a list. */
  value(): InsertedValue {
    const lexer = this.#lexer;
    const first = lexer.is('NULL') ? 'null' : (this.#parameter ?? 'other');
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
