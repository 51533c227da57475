/**
 * Guesses from SQL text what an index might consist of. Names are not resolved, so most guesses are
 * wrong. That is harmless, because SQLite's planner judges each of them.
 */
import { foldedName } from '../../base/sql-names.ts';
import type { Table, Term } from '../../schema/schema-copy.ts';
import type { Token } from '../../schema/tokens.ts';

/** The building blocks for the indexes of one table. */
export interface Candidates {
  readonly table: Table;
  /** Foreign keys come first, because they tend to be selective and to serve other queries too. */
  readonly terms: readonly Term[];
  /** Sequences of terms, from clauses such as ORDER BY, and from foreign keys. */
  readonly lists: readonly (readonly Term[])[];
  /** The arguments of min() and max() by which the table is not sorted yet. */
  readonly extremes: readonly string[];
}

/** Longer expressions are not considered for an index. */
const maxExpressionTokens = 40;

/**
 * Unlikely terms are tried only to fill up this number. The search takes time for each, and an ORM
 * lists every column of every table.
 */
const minTerms = 12;

/** With these arguments, a date function is rejected in an index, but only once there is a row. */
const volatileArguments = ['now', 'localtime', 'utc', 'subsec', 'subsecond'];

/**
 * @param text the tokens of the statement and of the views and triggers that it may use
 * @param spell writes a name as SQL
 */
export function candidatesOf(
  table: Table,
  text: readonly Token[],
  spell: (name: string) => string,
): Candidates {
  const reader = new TermReader(table, withoutQualifiers(text), spell);
  const { tokens } = reader;
  const likely: Term[] = table.foreignKeys.map((name) => ({ text: name }));
  const unlikely: Term[] = [];
  const lists: Term[][] = likely.length > 1 ? [[...likely]] : [];
  const extremes: string[] = [];
  const sorted = [table.leadingKey, ...table.indexes.map(({ terms }) => terms[0]?.text)];
  for (const [at, { word }] of tokens.entries()) {
    const column = reader.columnAt(at);
    if (column !== undefined) {
      (reader.isOnlyListed(at) ? unlikely : likely).push({ text: column });
      likely.push(...reader.collationsNear(at).map((collation) => ({ text: column, collation })));
    }
    const expression = reader.expressionAt(at);
    if (expression !== undefined) likely.push(expression.term);
    if (word === 'BY' || word === 'DISTINCT') lists.push(reader.listAt(at + 1));
    if (word === 'BY')
      likely.push(
        ...(lists.at(-1) ?? []).map(({ text, isExpression }) => ({
          text,
          ...(isExpression && { isExpression }),
        })),
      );
    if ((word === 'MIN' || word === 'MAX') && tokens[at + 3]?.word === ')') {
      const argument = reader.columnAt(at + 2);
      if (argument !== undefined && !sorted.includes(argument)) extremes.push(argument);
    }
  }
  // A statement can use a column without naming it, as through `*` or a natural join.
  unlikely.push(...table.columns.map((name) => ({ text: name })));
  const count = Math.max(distinct(likely).length, minTerms);
  return {
    table,
    terms: distinct([...likely, ...unlikely]).slice(0, count),
    lists: distinct(lists.filter((list) => list.length > 0)),
    extremes,
  };
}

function distinct<T>(values: readonly T[]): T[] {
  return [...new Map(values.map((value) => [JSON.stringify(value), value])).values()];
}

function withoutQualifiers(tokens: readonly Token[]): Token[] {
  return tokens.filter(({ word }, at) => word !== '.' && tokens[at + 1]?.word !== '.');
}

interface Found {
  readonly term: Term;
  /** The position of the next token. */
  readonly end: number;
}

/** Reads the pieces of SQL that depend on nothing but one table's columns. */
class TermReader {
  readonly tokens: readonly Token[];
  readonly #columns: ReadonlyMap<string | undefined, string>;
  readonly #spell: (name: string) => string;
  /** How often each name occurs. */
  readonly #counts = new Map<string | undefined, number>();

  constructor({ columns }: Table, tokens: readonly Token[], spell: (name: string) => string) {
    this.tokens = tokens;
    this.#columns = new Map(columns.map((name) => [foldedName(name), name]));
    this.#spell = spell;
    for (const { name } of tokens) this.#counts.set(name, (this.#counts.get(name) ?? 0) + 1);
  }

  columnAt(at: number): string | undefined {
    const token = this.tokens[at];
    const isColumn = token?.kind !== 'string' && this.#wordAt(at + 1) !== '(';
    return isColumn ? this.#columns.get(token?.name) : undefined;
  }

  /** Reads a function call, or a JSON path such as `data ->> '$.id'`. */
  expressionAt(at: number): Found | undefined {
    const column = this.columnAt(at);
    if (column === undefined) return this.#callAt(at);
    const arrow = ['->>', '->'].find((symbols) =>
      [...symbols].every((symbol, i) => this.#wordAt(at + 1 + i) === symbol),
    );
    const end = at + (arrow?.length ?? 0) + 2;
    const path = this.tokens[end - 1];
    if (arrow === undefined || path?.kind !== 'string') return undefined;
    const text = `${this.#spell(column)} ${arrow} ${path.text}`;
    return { term: { text, isExpression: true }, end };
  }

  /** Reads sort terms for as long as they belong to the table. */
  listAt(start: number): Term[] {
    const terms: Term[] = [];
    for (let at = start; ; at++) {
      const source = this.#resultColumnFor(at);
      const found = this.#termAt(source ?? at);
      if (found === undefined) return terms;
      at = source === undefined ? found.end : at + 1;
      const isCollated = this.#wordAt(at) === 'COLLATE';
      const collation = isCollated ? this.tokens[at + 1]?.name?.toUpperCase() : undefined;
      if (isCollated) at += 2;
      const isDescending = this.#wordAt(at) === 'DESC';
      if (isDescending || this.#wordAt(at) === 'ASC') at++;
      if (this.#wordAt(at) === 'NULLS') at += 2;
      terms.push({ ...found.term, collation, isDescending });
      // A window is sorted by its PARTITION BY and ORDER BY together.
      if (this.#wordAt(at) === 'ORDER' && this.#wordAt(start - 2) === 'PARTITION') at++;
      else if (this.#wordAt(at) !== ',') return terms;
    }
  }

  /** Returns true if a column seems to be no more than an item in a list, such as a result. */
  isOnlyListed(at: number): boolean {
    const [before = '', after = ''] = [this.#wordAt(at - 1), this.#wordAt(at + 1)];
    if (![',', 'SELECT'].includes(before) || ![',', 'AS', 'FROM'].includes(after)) return false;
    const alias = after === 'AS' ? this.tokens[at + 2]?.name : undefined;
    return alias === undefined || alias === this.tokens[at]?.name || this.#counts.get(alias) === 1;
  }

  /** Returns the collations under which a column may be compared, on either side of an operator. */
  collationsNear(at: number): string[] {
    const near = this.tokens.slice(Math.max(0, at - 4), at + 6);
    const named = near.flatMap(({ name }, i) =>
      near[i - 1]?.word === 'COLLATE' ? (name?.toUpperCase() ?? []) : [],
    );
    return this.#wordAt(at + 1) === 'LIKE' ? ['NOCASE', ...named] : named;
  }

  #termAt(at: number): Found | undefined {
    const text = this.columnAt(at);
    return (
      this.expressionAt(at) ?? (text === undefined ? undefined : { term: { text }, end: at + 1 })
    );
  }

  /** If a sort term is the number or the alias of a result column, returns where that begins. */
  #resultColumnFor(at: number): number | undefined {
    const { kind, name, text } = this.tokens[at] ?? {};
    if (kind !== 'number' && (name === undefined || this.#termAt(at) !== undefined))
      return undefined;
    // Walk back to the SELECT, and note the commas and the alias on the way.
    let starts: number[] = [];
    let aliasAt = -1;
    for (let i = at - 1, depth = 0; i >= 0 && depth >= 0; i--) {
      const word = this.#wordAt(i);
      depth += Number(word === ')') - Number(word === '(');
      if (depth !== 0) continue;
      if (word === 'FROM') [starts, aliasAt] = [[], -1];
      if (word === 'AS' && this.tokens[i + 1]?.name === name) aliasAt = i;
      if (word === ',' || word === 'SELECT') starts.push(i + 1);
      if (word !== 'SELECT') continue;
      return kind === 'number' ? starts.at(-Number(text)) : starts.find((one) => one < aliasAt);
    }
    return undefined;
  }

  #callAt(start: number): Found | undefined {
    if (this.tokens[start]?.kind !== 'word' || this.#wordAt(start + 1) !== '(') return undefined;
    let text = '';
    let depth = 0;
    let hasColumn = false;
    for (const [i, token] of this.tokens.slice(start, start + maxExpressionTokens).entries()) {
      const { kind, name = '', word } = token;
      const column = this.columnAt(start + i);
      const isFunction = kind === 'word' && this.#wordAt(start + i + 1) === '(';
      const isLiteral =
        kind === 'number' || (kind === 'string' && !volatileArguments.includes(name));
      if (column === undefined && !isFunction && !isLiteral && kind !== 'symbol') return undefined;
      // Without the space between them, these symbols would begin a comment.
      if (['--', '/*'].includes(text.slice(-1) + word)) text += ' ';
      text += column === undefined ? token.text : this.#spell(column);
      if (word === ',') text += ' ';
      hasColumn ||= column !== undefined;
      if (word === '(') depth++;
      if (word === ')' && --depth === 0) {
        return hasColumn ? { term: { text, isExpression: true }, end: start + i + 1 } : undefined;
      }
    }
    return undefined;
  }

  #wordAt(at: number): string | undefined {
    return this.tokens[at]?.word;
  }
}
