import { LosslessNumber } from 'lossless-json';

/** An object or an array inside a row, as compact JSON text. */
export class NestedJson {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** The value of a key. */
export type JsonMember = null | boolean | string | LosslessNumber | NestedJson;

/** The members of a row, in the order of the file. */
export type JsonRecord = readonly (readonly [key: string, member: JsonMember])[];

/**
 * The members of an object. JavaScript moves keys like "2" to the front of a parsed object, so the
 * order of such keys, and all nested values, are taken from the text.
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

/** The elements of an array. @param array the result of parsing `text` */
export function elementsOf(array: readonly unknown[], text: string): JsonMember[] {
  const pieces = array.every(isScalar) ? [] : piecesOf(text);
  return array.map((value, i) => (isScalar(value) ? value : new NestedJson(pieces[i] ?? '')));
}

function isScalar(value: unknown): value is Exclude<JsonMember, NestedJson> {
  return typeof value !== 'object' || value === null || value instanceof LosslessNumber;
}

/** Splits a valid object into its keys and values, or an array into its elements, without white space. */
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
      // An escape like \u00e9 becomes its character, as in a string that is not nested.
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
