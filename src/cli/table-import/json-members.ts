import { LosslessNumber } from 'lossless-json';

/** An object or array nested in a row, as compact JSON. */
export class NestedJson {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** The value of one key. */
export type JsonMember = null | boolean | string | LosslessNumber | NestedJson;

/** The members of a row, in file order. */
export type JsonRecord = readonly (readonly [key: string, member: JsonMember])[];

/**
 * Returns the members of an object in the order in which the file lists them. The parsed object
 * does not preserve that order, because JavaScript moves integer keys such as "2" to the front, so
 * it is taken from the source text. Nested objects and arrays are taken from the source text too.
 * @param object the result of parsing `text`
 */
export function membersOf(object: Readonly<Record<string, unknown>>, text: string): JsonRecord {
  const entries = Object.entries(object);
  const isReordered = /^\d+$/.test(entries[0]?.[0] ?? '');
  if (!isReordered && entries.every(([, value]) => isScalar(value))) return entries as JsonRecord;
  const pieces = piecesOf(text);
  const members = new Map<string, JsonMember>();
  for (let i = 0; i < pieces.length; i += 2) {
    const key: string = JSON.parse(pieces[i] ?? '');
    const value = object[key];
    members.set(key, isScalar(value) ? value : new NestedJson(pieces[i + 1] ?? ''));
  }
  return [...members];
}

/**
 * Returns the elements of an array.
 * @param array the result of parsing `text`
 */
export function elementsOf(array: readonly unknown[], text: string): JsonMember[] {
  const pieces = array.every(isScalar) ? [] : piecesOf(text);
  return array.map((value, i) => (isScalar(value) ? value : new NestedJson(pieces[i] ?? '')));
}

function isScalar(value: unknown): value is Exclude<JsonMember, NestedJson> {
  return typeof value !== 'object' || value === null || value instanceof LosslessNumber;
}

/**
 * Splits a valid JSON object into its keys and values, or an array into its elements, dropping
 * whitespace.
 */
function piecesOf(text: string): string[] {
  const pieces: string[] = [];
  let piece = '';
  let depth = 1;
  for (let at = 1; at < text.length; at++) {
    const character = text.charAt(at);
    if (character === '"') {
      const start = at++;
      while (text[at] !== '"') at += text[at] === '\\' ? 2 : 1;
      const literal = text.slice(start, at + 1);
      // Decode escapes such as \u00e9, for consistency with top-level strings.
      piece += literal.includes('\\') ? JSON.stringify(JSON.parse(literal)) : literal;
      continue;
    }
    if (character === '[' || character === '{') depth++;
    else if (character === ']' || character === '}') depth--;
    if (depth === 0 || (depth === 1 && (character === ',' || character === ':'))) {
      pieces.push(piece);
      piece = '';
    } else if (character > ' ') piece += character;
  }
  return pieces;
}
