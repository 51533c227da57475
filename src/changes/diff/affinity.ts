import type { Token } from '../../base/sql-tokens.ts';

/** https://www.sqlite.org/datatype3.html#type_affinity */
export type Affinity = 'integer' | 'text' | 'blob' | 'real' | 'numeric';

export function affinityOf(type: readonly Token[]): Affinity {
  const name = type.map(({ text }) => text).join(' ');
  if (/int/i.test(name)) return 'integer';
  if (/char|clob|text/i.test(name)) return 'text';
  if (/blob|^$/i.test(name)) return 'blob';
  return /real|floa|doub/i.test(name) ? 'real' : 'numeric';
}
