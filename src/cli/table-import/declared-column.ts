import { UsageError } from '../../base/errors.ts';
import type { Value } from '../../protocol/values.ts';
import type { ExistingColumn } from './existing-table.ts';
import { decimalValue, type Expectation } from './numbers.ts';
import { type BlobEncoding, SampleMisleads, shownValue } from './table.ts';
import { Tally } from './tally.ts';

/** Spreadsheets write booleans in the language of their user. */
const trueWords = /^\s*(true|t|yes|y|on|wahr|ja|vrai|oui|verdadero|s[iíì]|vero|waar)\s*$/i;
const falseWords = /^\s*(false|f|no|n|off|falsch|nein|faux|non|falso|onwaar|nee)\s*$/i;
/** Numeric affinity strips the zeros from a code such as 007, and rounds a long number. */
const changedByAffinity = /^0\d+$|^-?(?=[\d.]{20})\d+(?:\.\d+)?$/;

/** In a column like DATE or UUID, what looks like a code is left to SQLite. */
const expectations: Readonly<Partial<Record<ExistingColumn['kind'], Expectation>>> = {
  integer: 'exact',
  decimal: 'exact',
  boolean: 'exact',
  real: 'float',
};

/** Decodes a blob as the CSV output writes it, x'00ff', or as PostgreSQL does, \x00ff. */
export function blobLiteralIn(text: string): Value | undefined {
  if (/^x'/i.test(text) && text.length > 2 && text.endsWith("'")) return hexIn(text.slice(2, -1));
  return text.startsWith('\\x') ? hexIn(text.slice(2)) : undefined;
}

/**
 * Also decodes 0x00ff, as MySQL and SQL Server write it, and \\x00ff from PostgreSQL's COPY. Only a
 * BLOB column takes these: elsewhere 0x00ff is as likely an address or a hash.
 */
function prefixedHexIn(text: string): Value | undefined {
  const digits = /^(?:0x|\\\\x)(.*)$/i.exec(text)?.[1];
  return digits === undefined ? blobLiteralIn(text) : hexIn(digits);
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
  readonly expectation: Expectation;
  readonly #column: ExistingColumn;
  readonly #named: BlobEncoding | undefined;
  /** What the texts for a BLOB column have been so far. */
  readonly #seen = { any: false, notBase64: false, notHex: false, notPrefixed: false, long: false };
  #encoding: BlobEncoding = 'text';
  #isSample = false;
  #isCsv = false;
  readonly #misfits = new Tally();

  constructor(column: ExistingColumn, blobs: BlobEncoding | undefined) {
    this.kind = column.kind;
    this.expectation = expectations[column.kind] ?? 'nothing';
    this.#column = column;
    this.#named = blobs;
  }

  /** Takes a text as evidence of how the blobs of this column are written. */
  learn(text: string): void {
    if (this.kind !== 'blob' || this.#named !== undefined) return;
    const seen = this.#seen;
    seen.any = true;
    const isPrefixed = prefixedHexIn(text) !== undefined;
    seen.notBase64 ||= base64In(text) === undefined;
    seen.notHex ||= !isPrefixed && hexIn(text) === undefined;
    seen.notPrefixed ||= !isPrefixed && text !== '';
    // Base64 this long has only hexadecimal digits if it encodes runs of zeros, as AAA.
    seen.long ||= (text.length >= 16 && !text.includes('AAA')) || isPrefixed;
  }

  /**
   * Ends the learning. With `isSample`, a later value may still contradict what was learned.
   * @throws UsageError when the values may be hexadecimal digits, which are often valid base64 too
   */
  decide(file: string, format: 'csv' | 'json', isSample: boolean): void {
    const { any, long, notBase64, notHex, notPrefixed } = this.#seen;
    // The JSON output writes base64, so there only strong evidence casts doubt on it.
    const isOpen = format === 'csv' ? notPrefixed : long && (notPrefixed || !notBase64);
    if (!notHex && isOpen) {
      if (isSample) throw new SampleMisleads();
      throw new UsageError(
        `${file}: the blobs in ${this.#column.name} may be hexadecimal: say so with --blobs hex, or add --blobs base64 or --blobs text`,
      );
    }
    const hasOnlyLiterals = format === 'csv' && any && !notPrefixed;
    this.#encoding = this.#named ?? (notBase64 || hasOnlyLiterals ? 'text' : 'base64');
    this.#isSample = isSample && this.#named === undefined;
    this.#isCsv = format === 'csv';
  }

  /** Forgets the misfits, before the file is read again. */
  reset(): void {
    this.#misfits.reset();
  }

  get findings(): string[] {
    return this.#seen.any && this.#encoding === 'base64' ? [`base64 in ${this.#column.name}`] : [];
  }

  get warnings(): string[] {
    const { declared, name } = this.#column;
    const flag = this.kind === 'blob' ? ' (see --blobs)' : '';
    return this.#misfits.warnings(
      (values) =>
        `${name} is declared ${declared}, which does not fit ${values}; loaded all the same${flag}`,
    );
  }

  /** Returns the value to insert. @throws SampleMisleads */
  fit(value: Value, line: number): Value {
    const fitted = value.type === 'null' ? value : this.#fitted(value);
    if (fitted !== undefined) return fitted;
    this.#misfits.add(shownValue(value), line);
    return value;
  }

  #fitted(value: Exclude<Value, { type: 'null' }>): Value | undefined {
    const { kind } = this;
    if (kind === 'text' || kind === 'any') return value;
    const given = value.value;
    if (typeof given === 'string') return this.#fromText(given, value);
    if (kind === 'blob') return value.type === 'blob' ? value : undefined;
    if (kind === 'integer' && typeof given === 'number') {
      return Number.isInteger(given) && Math.abs(given) < 2 ** 63 ? value : undefined;
    }
    if (kind === 'real' && typeof given === 'bigint' && BigInt(Number(given)) !== given)
      return undefined;
    return value;
  }

  #fromText(text: string, value: Value): Value | undefined {
    if (this.kind === 'blob') return this.#named === 'text' ? value : this.#blobIn(text);
    if (this.kind === 'other') return changedByAffinity.test(text) ? undefined : value;
    if (this.kind === 'boolean' && trueWords.test(text)) return { type: 'integer', value: 1n };
    if (this.kind === 'boolean' && falseWords.test(text)) return { type: 'integer', value: 0n };
    // The CSV reader has tried the notation of the file, and 1.250 may mean something else there.
    if (this.#isCsv) return undefined;
    const number = decimalValue(text.trim(), this.expectation);
    return number === undefined || number.isRounded ? undefined : this.#fitted(number);
  }

  #blobIn(text: string): Value | undefined {
    if (this.#encoding === 'hex') return prefixedHexIn(text) ?? hexIn(text);
    if (this.#encoding === 'text') return prefixedHexIn(text);
    const decoded = base64In(text);
    if (this.#isSample && (decoded === undefined || !this.#seen.any)) throw new SampleMisleads();
    return blobLiteralIn(text) ?? decoded;
  }
}
