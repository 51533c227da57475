import { type Column, holdsTexts } from './description.ts';
import { likelyType, problemOf, type Value, type ValueType } from './values.ts';

/** The value that somebody has entered for a column. */
export interface Entry extends Value {
  /** The type was picked from the list. Otherwise `typeFor` derives it from the text. */
  readonly isTypeChosen: boolean;
}

/**
 * The type of a text that is typed into a column. New and existing rows share this rule, so both accept and refuse the same input.
 * @param stored the value that is being edited, if any
 */
export function typeFor(column: Column, text: string, stored: Value | undefined): ValueType {
  // The field of a blob holds hexadecimal digits, whatever the column is declared as.
  if (stored?.type === 'blob') return 'blob';
  if (holdsTexts(column)) return 'text';
  if (/int/i.test(column.type)) return 'integer';
  if (/blob/i.test(column.type)) return stored?.type === 'text' ? 'text' : 'blob';
  if (/real|floa|doub/i.test(column.type)) return 'real';
  if (/num(eric|ber)|\bdec(imal)?\b|money|bool/i.test(column.type)) {
    return /^\s*[-+]?\d+\s*$/.test(text) ? 'integer' : 'real';
  }
  // Other columns, such as DATE and JSON, may hold anything. A value keeps its type for as long as the text fits.
  if (stored === undefined || stored.type === 'null') return likelyType(text);
  const fits = text === '' || problemOf({ type: stored.type, text }) === undefined;
  return fits ? stored.type : likelyType(text);
}

/** Whether saving the entry would store something other than `stored`. */
export function differs(entry: Entry, stored: Value | undefined): boolean {
  return entry.type !== stored?.type || (entry.type !== 'null' && entry.text !== stored.text);
}
