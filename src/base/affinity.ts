import type { Token } from './sql-tokens.ts';
import { declaredColumn, type TableText } from './table-text.ts';

/** https://www.sqlite.org/datatype3.html#type_affinity */
export type Affinity = 'integer' | 'text' | 'blob' | 'real' | 'numeric';

export function affinityOf(type: readonly Token[]): Affinity {
  const name = type.map(({ text }) => text).join(' ');
  if (/int/i.test(name)) return 'integer';
  if (/char|clob|text/i.test(name)) return 'text';
  if (/blob|^$/i.test(name)) return 'blob';
  return /real|floa|doub/i.test(name) ? 'real' : 'numeric';
}

/** Returns the affinity of the column at a position of a table. */
export function affinityAt(table: TableText, at: number): Affinity {
  const { type } = declaredColumn(table.columns[at]?.tokens ?? []);
  return table.isStrict && type[0]?.text.toUpperCase() === 'ANY' ? 'blob' : affinityOf(type);
}

/** A column's quoted name and its affinity, from which the SQL conditions below are built. */
export interface TypedColumn {
  readonly affinity: Affinity;
  readonly quoted: string;
}

/** True for a number, and for a text that a numeric column converts: other texts sort after numbers. */
export const isNumeric = (quoted: string): string => `+${quoted} <= CAST(9e999 AS real)`;

export const readsDifferently = ({ affinity, quoted }: TypedColumn): string =>
  `CAST(${quoted} AS ${affinity}) || '' <> ${quoted} || ''`;

/** Tests for a text that would become a number that reads differently. A number's text is exact. */
export function lossTest(column: TypedColumn): string[] {
  const { affinity, quoted } = column;
  if (affinity === 'text' || affinity === 'blob') return [];
  // Unlike a CAST, a NUMERIC column also turns large reals into integers.
  const isLargeReal = ` OR abs(${quoted}) > 1e15 AND ${quoted} LIKE '%.%'`;
  const changes = readsDifferently(column) + (affinity === 'numeric' ? isLargeReal : '');
  return [`typeof(${quoted}) = 'text' AND ${isNumeric(quoted)} AND (${changes})`];
}
