import { counted } from '../../base/trace.ts';
import type { Value } from '../../protocol/values.ts';
import type { ExistingColumn } from './existing-table.ts';
import { type BlobEncoding, SampleMisleads, shownValue } from './table.ts';

/** Spreadsheets write booleans in the language of their user. */
const trueWords = /^\s*(true|t|yes|y|on|wahr|ja|vrai|oui|verdadero|vero|waar)\s*$/i;
const falseWords = /^\s*(false|f|no|n|off|falsch|nein|faux|non|falso|onwaar)\s*$/i;
/** SQLite stores such a text as the number that it spells, without losing a digit. */
const plainNumber = /^\s*[-+]?(\d{1,18}|\d{0,15}\.\d+(e[-+]?\d+)?)\s*$/i;

/** Decodes a blob as the CSV output writes it, x'00ff', or as PostgreSQL does, \x00ff. */
export function blobLiteralIn(text: string): Value | undefined {
  if (/^x'/i.test(text) && text.length > 2 && text.endsWith("'")) return hexIn(text.slice(2, -1));
  return text.startsWith('\\x') ? hexIn(text.slice(2)) : undefined;
}

function hexIn(text: string): Value | undefined {
  if (text.length % 2 !== 0 || /[^\da-f]/i.test(text)) return undefined;
  return { type: 'blob', value: Buffer.from(text, 'hex') };
}

/** Node.js decodes any text, so only a text that encodes back to itself counts as base64. */
function base64In(text: string): Value | undefined {
  const value = Buffer.from(text, 'base64');
  const isExact = value.toString('base64') === text.replace(/\r?\n/g, '');
  return isExact ? { type: 'blob', value } : undefined;
}

/** Converts values to the declared type of an existing column, and counts those that do not fit. */
export class DeclaredColumn {
  readonly kind: ExistingColumn['kind'];
  readonly #column: ExistingColumn;
  readonly #named: BlobEncoding | undefined;
  /** What the texts for a BLOB column have been so far. */
  readonly #seen = { any: false, literal: false, notBase64: false, notHex: false, digit: false };
  #encoding: BlobEncoding = 'text';
  #isSample = false;
  #misfits: { count: number; readonly line: number; readonly value: Value } | undefined;

  constructor(column: ExistingColumn, blobs: BlobEncoding | undefined) {
    this.kind = column.kind;
    this.#column = column;
    this.#named = blobs;
  }

  /** Takes a text as evidence of how the blobs of this column are written. */
  learn(text: string): void {
    if (this.kind !== 'blob' || this.#named !== undefined) return;
    const seen = this.#seen;
    seen.any = true;
    seen.literal ||= blobLiteralIn(text) !== undefined;
    seen.notBase64 ||= base64In(text) === undefined;
    seen.notHex ||= hexIn(text) === undefined;
    seen.digit ||= /\d/.test(text);
  }

  /** Hexadecimal digits are often valid base64 too, and then mean other bytes. */
  get mayBeHex(): boolean {
    return this.#seen.digit && !this.#seen.notHex;
  }

  /** Ends the learning. With `isSample`, a later value may still contradict what was learned. */
  decide(isSample: boolean): void {
    this.#encoding = this.#named ?? (this.#seen.notBase64 ? 'text' : 'base64');
    this.#isSample = isSample && this.#named === undefined;
  }

  /** Forgets the misfits, before the file is read again. */
  reset(): void {
    this.#misfits = undefined;
  }

  get findings(): string[] {
    return this.#seen.any && !this.#seen.notBase64 ? [`base64 in ${this.#column.name}`] : [];
  }

  get warnings(): string[] {
    if (this.#misfits === undefined) return [];
    const { count, line, value } = this.#misfits;
    const { declared, name } = this.#column;
    const flag = this.kind === 'blob' ? ' (see --blobs)' : '';
    return [
      `${name} is declared ${declared}, which does not fit ${counted(count, 'value')}, first ${shownValue(value)} in line ${line}; loaded all the same${flag}`,
    ];
  }

  /** Returns the value to insert. @throws SampleMisleads */
  fit(value: Value, line: number): Value {
    const fitted = value.type === 'null' ? value : this.#fitted(value);
    if (fitted !== undefined) return fitted;
    this.#misfits ??= { count: 0, line, value };
    this.#misfits.count++;
    return value;
  }

  #fitted(value: Exclude<Value, { type: 'null' }>): Value | undefined {
    const { kind } = this;
    if (kind === 'text' || kind === 'any') return value;
    const given = value.value;
    if (typeof given === 'string') return this.#fromText(given, value);
    if (kind === 'blob') return value.type === 'blob' ? value : undefined;
    if (kind === 'integer' && typeof given === 'number' && !Number.isInteger(given))
      return undefined;
    if (kind === 'real' && typeof given === 'bigint' && BigInt(Number(given)) !== given)
      return undefined;
    return value;
  }

  #fromText(text: string, value: Value): Value | undefined {
    if (this.kind === 'blob') return this.#named === 'text' ? value : this.#blobIn(text);
    // Numeric affinity strips the zeros from a code such as 007.
    if (this.kind === 'other') return /^0\d+$/.test(text) ? undefined : value;
    if (this.kind === 'boolean' && trueWords.test(text)) return { type: 'integer', value: 1n };
    if (this.kind === 'boolean' && falseWords.test(text)) return { type: 'integer', value: 0n };
    const isWhole = this.kind !== 'integer' || Number.isInteger(Number(text));
    return plainNumber.test(text) && isWhole ? value : undefined;
  }

  #blobIn(text: string): Value | undefined {
    const literal = blobLiteralIn(text);
    if (this.#encoding === 'hex') return literal ?? hexIn(text);
    if (this.#encoding === 'text') return literal;
    const decoded = base64In(text);
    if (this.#isSample && (decoded === undefined || !this.#seen.any)) throw new SampleMisleads();
    return literal ?? decoded;
  }
}
