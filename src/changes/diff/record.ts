import { RecordReader, serialType } from '../../base/btree-format.ts';
import { foldedByte } from '../../base/sql-names.ts';
import { type SqlValue, textValue } from './change.ts';
import { DamagedDatabaseError } from './pages.ts';

// https://www.sqlite.org/fileformat2.html#record_format

/**
 * The sort order of one key field. A collation that is not built into SQLite is treated as BINARY.
 */
export interface FieldOrder {
  readonly collation: string;
  readonly isDescending: boolean;
}

/** Reads the fields of a complete record, and checks that they lie within it. */
class Fields extends RecordReader {
  /** The sort rank of the storage class: NULL, then numbers, then text, then blobs. */
  get rank(): number {
    if (this.type < serialType.firstBlob) return this.type === 0 ? 0 : 1;
    return this.isText ? 2 : 3;
  }

  override next(): boolean {
    if (!super.next()) return false;
    if (this.end > this.bytes.length) throw new DamagedDatabaseError('a record is truncated');
    return true;
  }

  value(): SqlValue {
    const { bytes, type, start, end } = this;
    if (this.isText) return textValue(bytes, start, end);
    if (type >= serialType.firstBlob) return Buffer.from(bytes.subarray(start, end));
    if (type === serialType.float) return bytes.readDoubleBE(start);
    return this.integer() ?? null;
  }
}

/**
 * Decodes the values of a record. The values do not share memory with the record.
 * @throws DamagedDatabaseError
 */
export function valuesOf(record: Buffer): SqlValue[] {
  const values: SqlValue[] = [];
  for (const fields = new Fields(record, 0); fields.next(); ) values.push(fields.value());
  return values;
}

/**
 * Compares the leading fields of two records as SQLite does. The result is negative if `a` sorts
 * first.
 */
export function compareRecords(a: Buffer, b: Buffer, order: readonly FieldOrder[]): number {
  const left = new Fields(a, 0);
  const right = new Fields(b, 0);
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
    const a = left.bytes[left.start + at] ?? 0;
    const b = right.bytes[right.start + at] ?? 0;
    const difference = folds ? foldedByte(a) - foldedByte(b) : a - b;
    if (difference !== 0) return difference;
    // NOCASE stops comparing at a NUL byte.
    if (folds && a === 0) break;
  }
  return leftBytes - rightBytes;
}

function lengthOf({ bytes, start, end }: Fields, trims: boolean): number {
  let last = end;
  while (trims && last > start && bytes[last - 1] === 0x20) last--;
  return last - start;
}
