/**
 * Guesses from SQL text what an index might consist of. Names are not resolved, so most guesses are
 * wrong. That is harmless, because SQLite's planner judges each of them.
 */
import type { Table, Term } from './schema-copy.ts';
import { folded, type Token } from './tokens.ts';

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
const MAX_EXPRESSION_TOKENS = 40;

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
  const found: Term[] = table.foreignKeys.map((name) => ({ text: name }));
  const lists: Term[][] = found.length > 1 ? [[...found]] : [];
  const extremes: string[] = [];
  const collations = new Set<string>();
  const sorted = [table.leadingKey, ...table.indexes.map(({ terms }) => terms[0]?.text)];
  for (const [at, { word }] of tokens.entries()) {
    const column = reader.columnAt(at);
    if (column !== undefined) found.push({ text: column });
    const expression = reader.expressionAt(at);
    if (expression !== undefined) found.push(expression.term);
    if (word === 'BY' || word === 'DISTINCT') lists.push(reader.listAt(at + 1));
    if (word === 'LIKE') collations.add('NOCASE');
    if (word === 'COLLATE') collations.add(tokens[at + 1]?.name?.toUpperCase() ?? '');
    // These two refer to columns without naming them.
    if (word === 'NATURAL' || (word === 'BY' && tokens[at + 1]?.kind === 'number')) {
      found.push(...table.columns.map((name) => ({ text: name })));
    }
    if ((word === 'MIN' || word === 'MAX') && tokens[at + 3]?.word === ')') {
      const argument = reader.columnAt(at + 2);
      if (argument !== undefined && !sorted.includes(argument)) extremes.push(argument);
    }
  }
  const plain = distinct(found);
  const collated = [...collations].flatMap((collation) =>
    plain.map((term) => ({ ...term, collation })),
  );
  return {
    table,
    terms: [...plain, ...collated],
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

  constructor({ columns }: Table, tokens: readonly Token[], spell: (name: string) => string) {
    this.tokens = tokens;
    this.#columns = new Map(columns.map((name) => [folded(name), name]));
    this.#spell = spell;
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
      const column = this.columnAt(at);
      const found =
        this.expressionAt(at) ??
        (column === undefined ? undefined : { term: { text: column }, end: at + 1 });
      if (found === undefined) return terms;
      at = found.end;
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

  #callAt(start: number): Found | undefined {
    if (this.tokens[start]?.kind !== 'word' || this.#wordAt(start + 1) !== '(') return undefined;
    let text = '';
    let depth = 0;
    let hasColumn = false;
    for (const [i, token] of this.tokens.slice(start, start + MAX_EXPRESSION_TOKENS).entries()) {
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
