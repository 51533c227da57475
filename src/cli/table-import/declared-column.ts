import { UsageError } from '../../base/errors.ts';
import type { Value } from '../../protocol/values.ts';
import type { ExistingColumn } from './existing-table.ts';
import { decimalValue, type Expectation } from './numbers.ts';
import { type BlobEncoding, MisleadingSample, shownValue, type TableOptions } from './table.ts';
import { Tally } from './tally.ts';

const trueWords = /^\s*(true|t|yes|y|on)\s*$/i;
const falseWords = /^\s*(false|f|no|n|off)\s*$/i;
/**
 * Matches the values that numeric affinity would alter: it strips the leading zeros from an
 * identifier such as 007, and rounds a long number.
 */
const changedByAffinity = /^0\d+$|^-?(?=[\d.]{20})\d+(?:\.\d+)?$/;

/**
 * How to parse numbers for each kind of column. Types such as DATE or UUID are not listed, so cells
 * that look like identifiers are passed to SQLite as text.
 */
const expectations: Readonly<Partial<Record<ExistingColumn['kind'], Expectation>>> = {
  integer: 'exact',
  decimal: 'exact',
  boolean: 'exact',
  real: 'float',
};

/** Decodes a blob written as x'00ff', like our CSV output, or as \x00ff, like PostgreSQL. */
export function blobLiteralIn(text: string): Value | undefined {
  if (/^x'/i.test(text) && text.length > 2 && text.endsWith("'")) return hexIn(text.slice(2, -1));
  return text.startsWith('\\x') ? hexIn(text.slice(2)) : undefined;
}

/**
 * Also decodes 0x00ff, as written by MySQL and SQL Server, and \\x00ff from PostgreSQL's COPY. Only
 * BLOB columns accept these, because elsewhere 0x00ff is just as likely to be an address or a hash.
 */
function prefixedHexIn(text: string): Value | undefined {
  const digits = /^(?:0x|\\\\x)(.*)$/i.exec(text)?.[1];
  return digits === undefined ? blobLiteralIn(text) : hexIn(digits);
}

/** Decodes a blob in the encoding that the user has named. Returns undefined if it is not valid. */
export function namedBlobIn(text: string, encoding: 'base64' | 'hex'): Value | undefined {
  if (encoding === 'hex') return prefixedHexIn(text) ?? hexIn(text);
  return blobLiteralIn(text) ?? base64In(text);
}

function hexIn(text: string): Value | undefined {
  if (text.length % 2 !== 0 || /[^\da-f]/i.test(text)) return undefined;
  return { type: 'blob', value: Buffer.from(text, 'hex') };
}

/**
 * Node.js decodes any string as base64 without complaint, so accept only strings that round-trip.
 */
function base64In(text: string): Value | undefined {
  const value = Buffer.from(text, 'base64');
  const isExact = value.toString('base64') === text.replace(/\r?\n/g, '');
  return isExact ? { type: 'blob', value } : undefined;
}

/**
 * Converts values to the declared type of an existing column, and counts the values that cannot be
 * converted.
 */
export class DeclaredColumn {
  readonly kind: ExistingColumn['kind'];
  readonly expectation: Expectation;
  readonly #column: ExistingColumn;
  readonly #named: BlobEncoding | undefined;
  /** The evidence gathered so far about how a BLOB column is encoded. */
  readonly #seen = {
    any: false,
    notBase64: false,
    notHex: false,
    prefixed: false,
    notPrefixed: false,
    long: false,
    padded: false,
  };
  #encoding: BlobEncoding = 'text';
  #isSample = false;
  #isCsv = false;
  readonly #isOwnExport: boolean;
  readonly #misfits = new Tally();
  readonly #converted = new Tally();

  constructor(column: ExistingColumn, options: TableOptions) {
    this.kind = column.kind;
    this.expectation = expectations[column.kind] ?? 'nothing';
    this.#column = column;
    this.#named = options.blobs;
    this.#isOwnExport = options.null === '';
  }

  /** Records a string as evidence of how this column's blobs are encoded. */
  learn(text: string): void {
    if (this.kind !== 'blob' || this.#named !== undefined) return;
    const seen = this.#seen;
    seen.any = true;
    const isPrefixed = prefixedHexIn(text) !== undefined;
    seen.notBase64 ||= base64In(text) === undefined;
    seen.notHex ||= !isPrefixed && hexIn(text) === undefined;
    seen.padded ||= text.endsWith('=');
    seen.prefixed ||= isPrefixed;
    seen.notPrefixed ||= !isPrefixed && text !== '';
    // A long string of hex digits is strong evidence that the column is hex rather than base64. The
    // exception is a string that contains AAA, which is how base64 encodes a run of zero bytes.
    seen.long ||= (text.length >= 16 && !text.includes('AAA')) || isPrefixed;
  }

  /**
   * Chooses the encoding of the column's blobs from the values seen so far. If `isSample` is set,
   * only the start of the file has been seen, and a later value may still contradict the choice.
   * Bare hex digits are often valid base64 too, so they are stored as written.
   * @throws UsageError if they come with a hex prefix, or in an export that must round-trip. Also
   * if no padding tells base64 from words such as John
   */
  decide(file: string, format: 'csv' | 'json', isSample: boolean): void {
    const { any, long, notBase64, notHex, notPrefixed, padded, prefixed } = this.#seen;
    // Our JSON output encodes blobs as base64, so in JSON only strong evidence suggests hex.
    const isOpen = format === 'csv' ? notPrefixed : long && (notPrefixed || !notBase64);
    const mayBeHex = !notHex && isOpen;
    if (mayBeHex && isSample) throw new MisleadingSample();
    if (mayBeHex && (prefixed || (this.#isOwnExport && !notBase64))) {
      throw new UsageError(
        `${file}: the blobs in ${this.#column.name} may be hexadecimal: say so with --blobs hex, or add --blobs base64 or --blobs text`,
      );
    }
    const hasOnlyLiterals = format === 'csv' && any && !notPrefixed;
    this.#encoding = this.#named ?? (notBase64 || mayBeHex || hasOnlyLiterals ? 'text' : 'base64');
    if (this.#named === undefined && this.#encoding === 'base64' && notPrefixed && !padded) {
      if (isSample) throw new MisleadingSample();
      throw new UsageError(
        `${file}: the values in ${this.#column.name} may be base64 or plain text: say which with --blobs base64 or --blobs text`,
      );
    }
    this.#isSample = isSample && this.#named === undefined;
    this.#isCsv = format === 'csv';
  }

  /** Whether this is a BLOB column whose values turned out not to be encoded. */
  get isUnencoded(): boolean {
    const isText = this.#encoding === 'text' && this.#named === undefined;
    return this.kind === 'blob' && isText && !this.#seen.prefixed;
  }

  /** Returns the column's name if its first converted value is in this line. */
  firstConvertedIn(line: number): string[] {
    return this.#converted.firstLine === line ? [this.#column.name] : [];
  }

  /** Clears the counts before the file is read again. */
  reset(): void {
    this.#misfits.reset();
    this.#converted.reset();
  }

  get findings(): string[] {
    return this.#seen.any && this.#encoding === 'base64' ? [`base64 in ${this.#column.name}`] : [];
  }

  get warnings(): string[] {
    const { declared, name } = this.#column;
    const flag = this.kind === 'blob' ? ' (see --blobs)' : '';
    const encoding = this.#encoding === 'base64' ? 'base64' : 'hexadecimal';
    const conversion = this.kind === 'blob' ? `${encoding} to bytes` : 'words to 1 and 0';
    return [
      ...this.#converted.warnings(
        (values) =>
          `${name} is declared ${declared}: converted ${conversion} in ${values} (--no-convert stores them as written)`,
      ),
      ...this.#misfits.warnings(
        (values) =>
          `${name} is declared ${declared}, which does not fit ${values}; loaded all the same${flag}`,
      ),
    ];
  }

  /**
   * Converts a value to the column's declared type. A value that cannot be converted is counted for
   * a warning and returned unchanged.
   * @throws MisleadingSample if the value contradicts what was inferred from the start of the file
   */
  fit(value: Value, line: number): Value {
    const fitted = value.type === 'null' ? value : this.#fitted(value);
    const converts = this.kind === 'boolean' || this.kind === 'blob';
    if (converts && fitted !== undefined && fitted !== value) {
      // Only the first value is shown, so skip the cost of formatting the others.
      this.#converted.add(this.#converted.firstLine === undefined ? shownValue(value) : '', line);
    }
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
    // Don't try to parse a CSV cell as a number here. The CSV reader has already tried it with the
    // file's own decimal mark, and parsing it in SQL syntax could give a wrong value: with a
    // decimal comma, 1.250 means 1250.
    if (this.#isCsv) return undefined;
    const number = decimalValue(text.trim(), this.expectation);
    return number === undefined || number.isRounded ? undefined : this.#fitted(number);
  }

  #blobIn(text: string): Value | undefined {
    if (this.#encoding === 'hex') return namedBlobIn(text, 'hex');
    if (this.#encoding === 'text') return prefixedHexIn(text);
    const decoded = base64In(text);
    if (this.#isSample && (decoded === undefined || !this.#seen.padded))
      throw new MisleadingSample();
    return blobLiteralIn(text) ?? decoded;
  }
}
