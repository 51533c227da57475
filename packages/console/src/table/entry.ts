import { fitsReal } from './conversion.ts';
import type { Column } from './description.ts';
import { likelyType, problemOf, type Value, type ValueType } from './values.ts';

/** A value that the user has entered for a column. */
export interface Entry extends Value {
  /**
   * Whether the user picked the type from the list. Otherwise `typeFor` infers it from the text.
   */
  readonly isTypeChosen: boolean;
}

/**
 * Infers the type of the text entered for a column. New and existing rows share this rule, so both
 * accept and reject the same input.
 * @param stored the value being edited, if any
 */
export function typeFor(column: Column, text: string, stored: Value | undefined): ValueType {
  // A blob is edited as hex, regardless of the column's declared type.
  if (stored?.type === 'blob') return 'blob';
  if (column.affinity === 'text') return 'text';
  if (/int/i.test(column.type)) return 'integer';
  if (/blob/i.test(column.type)) return stored?.type === 'text' ? 'text' : 'blob';
  if (/real|floa|doub/i.test(column.type)) return 'real';
  if (/num(eric|ber)|\bdec(imal)?\b|money|bool/i.test(column.type)) {
    return /^\s*[-+]?\d+\s*$/.test(text) ? 'integer' : 'real';
  }
  // Other columns, such as DATE and JSON, can hold anything. Keep the stored type as long as the
  // text is valid for it.
  if (stored === undefined || stored.type === 'null') return losslessType(text);
  const fits = text === '' || problemOf({ type: stored.type, text }) === undefined;
  return fits ? stored.type : losslessType(text);
}

function losslessType(text: string): ValueType {
  const type = likelyType(text);
  return type === 'real' && !fitsReal(text) ? 'text' : type;
}

/** Whether saving the entry would store something other than `stored`. */
export function differs(entry: Entry, stored: Value | undefined): boolean {
  return entry.type !== stored?.type || (entry.type !== 'null' && entry.text !== stored.text);
}
