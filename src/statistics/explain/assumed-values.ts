/**
 * A partial index, or one on an expression, serves a statement only for certain values. Statements
 * from `dqlited statements` have lost those values, so they are taken from the index instead.
 */

import type { SchemaObject } from '../../schema/schema.ts';
import type { SchemaCopy } from '../../schema/schema-copy.ts';
import { flatTokensOf, isLiteral, type Token } from '../../schema/tokens.ts';
import { costOf } from './plan-cost.ts';

/** A statement in which some parameters have been replaced by values. */
export interface Assumed {
  readonly sql: string;
  /** The names of the indexes that need those values. */
  readonly indexes: readonly string[];
}

const maxContextTokens = 8;

/** Fills in the parameters that keep the planner from using an existing index. */
export function withAssumedValues(
  copy: SchemaCopy,
  sql: string,
  objects: readonly SchemaObject[],
): Assumed {
  const uses = (text: string, name: string): boolean =>
    costOf(copy.plan(text), [{ name, table: '', terms: [] }]).uses.length > 0;
  let assumed: Assumed = { sql, indexes: [] };
  for (const { name, sql: definition, type } of objects) {
    const filled = type === 'index' ? withLiteralsOf(definition, assumed.sql) : assumed.sql;
    if (filled === assumed.sql || copy.attempt(`EXPLAIN ${filled}`) !== undefined) continue;
    if (!uses(assumed.sql, name) && uses(filled, name))
      assumed = { sql: filled, indexes: [...assumed.indexes, name] };
  }
  return assumed;
}

/** Replaces each parameter that stands where the index has a literal. */
function withLiteralsOf(definition: string, sql: string): string {
  const index = flatTokensOf(definition);
  const literals = new Map(
    index.flatMap((token, at) =>
      isLiteral(token) ? [[contextOf(index, at), token.text] as const] : [],
    ),
  );
  if (literals.size === 0) return sql;
  const tokens = flatTokensOf(sql);
  return tokens.reduceRight((text, { kind, start, text: parameter }, at) => {
    const literal = kind === 'parameter' ? literals.get(contextOf(tokens, at)) : undefined;
    return literal === undefined
      ? text
      : text.slice(0, start) + literal + text.slice(start + parameter.length);
  }, sql);
}

/** Describes what precedes a value, back to the nearest name: `done =`, or `body , ? ,`. */
function contextOf(tokens: readonly Token[], at: number): string {
  const words: string[] = [];
  for (const token of tokens.slice(Math.max(0, at - maxContextTokens), at).reverse()) {
    const isValue = token.kind === 'parameter' || isLiteral(token);
    words.unshift(isValue ? '?' : (token.name ?? token.word));
    if (!isValue && token.name !== undefined) break;
  }
  return words.join(' ');
}
