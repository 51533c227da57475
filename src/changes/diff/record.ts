import { type SqlValue, textValue } from './change.ts';
import { DamagedDatabaseError } from './pages.ts';
import { readVarint, varintBytes } from './varint.ts';

// https://www.sqlite.org/fileformat2.html#record_format

/**
 * The sort order of one key field. A collation that is not built into SQLite is treated as BINARY.
 */
export interface FieldOrder {
  readonly collation: string;
  readonly isDescending: boolean;
}

/** The sizes of the fixed-width serial types. */
const fixedBytes = [0, 1, 2, 3, 4, 6, 8, 8, 0, 0, 0, 0];
const serialType = { int64: 6, float: 7, zero: 8, one: 9, firstBlob: 12 } as const;

/** Reads a record field by field. */
class Fields {
  readonly record: Buffer;
  type = 0;
  start = 0;
  end: number;
  readonly #headerEnd: number;
  #nextType: number;

  constructor(record: Buffer) {
    this.record = record;
    this.#nextType = varintBytes(record, 0);
    this.#headerEnd = readVarint(record, 0, this.#nextType);
    this.end = this.#headerEnd;
  }

  get isText(): boolean {
    return this.type > serialType.firstBlob && this.type % 2 === 1;
  }

  /** The sort rank of the storage class: NULL, then numbers, then text, then blobs. */
  get rank(): number {
    if (this.type < serialType.firstBlob) return this.type === 0 ? 0 : 1;
    return this.isText ? 2 : 3;
  }

  /** Advances to the next field. Returns false after the last one. */
  next(): boolean {
    if (this.#nextType >= this.#headerEnd) return false;
    const length = varintBytes(this.record, this.#nextType);
    const type = readVarint(this.record, this.#nextType, length);
    this.#nextType += length;
    this.type = type;
    this.start = this.end;
    this.end +=
      type < serialType.firstBlob
        ? (fixedBytes[type] ?? 0)
        : Math.floor((type - serialType.firstBlob) / 2);
    if (this.end > this.record.length) throw new DamagedDatabaseError('a record is cut off');
    return true;
  }

  value(): SqlValue {
    const { record, type, start, end } = this;
    if (this.isText) return textValue(record, start, end);
    if (type >= serialType.firstBlob) return Buffer.from(record.subarray(start, end));
    if (type === serialType.zero) return 0n;
    if (type === serialType.one) return 1n;
    if (type === serialType.int64) return record.readBigInt64BE(start);
    if (type === serialType.float) return record.readDoubleBE(start);
    return end === start ? null : BigInt(record.readIntBE(start, end - start));
  }
}

/**
 * Decodes the values of a record. The values do not share memory with the record.
 * @throws DamagedDatabaseError
 */
export function valuesOf(record: Buffer): SqlValue[] {
  const values: SqlValue[] = [];
  for (const fields = new Fields(record); fields.next(); ) values.push(fields.value());
  return values;
}

/**
 * Compares the leading fields of two records as SQLite does. The result is negative if `a` sorts
 * first.
 */
export function compareRecords(a: Buffer, b: Buffer, order: readonly FieldOrder[]): number {
  const left = new Fields(a);
  const right = new Fields(b);
  for (const { collation, isDescending } of order) {
    if (!left.next() || !right.next()) break;
    const result = left.rank - right.rank || compareFields(left, right, collation);
    if (result !== 0) return isDescending ? -result : result;
  }
  return 0;
}

/** Compares two fields whose storage classes have the same sort rank. */
function compareFields(left: Fields, right: Fields, collation: string): number {
  if (left.type < serialType.firstBlob) {
    const [a, b] = [left.value() ?? 0, right.value() ?? 0];
    return Number(a > b) - Number(a < b);
  }
  const trims = left.isText && collation === 'rtrim';
  const folds = left.isText && collation === 'nocase';
  const [leftBytes, rightBytes] = [lengthOf(left, trims), lengthOf(right, trims)];
  for (let at = 0; at < Math.min(leftBytes, rightBytes); at++) {
    const a = left.record[left.start + at] ?? 0;
    const b = right.record[right.start + at] ?? 0;
    const difference = folds ? folded(a) - folded(b) : a - b;
    if (difference !== 0) return difference;
    // NOCASE stops comparing at a NUL byte.
    if (folds && a === 0) break;
  }
  return leftBytes - rightBytes;
}

function lengthOf({ record, start, end }: Fields, trims: boolean): number {
  let last = end;
  while (trims && last > start && record[last - 1] === 0x20) last--;
  return last - start;
}

function folded(byte: number): number {
  return byte >= 0x41 && byte <= 0x5a ? byte + 0x20 : byte;
}
