import { WireError } from '../base/errors.ts';
import { type Parameters, writeParameter } from './parameters.ts';
import type { Value } from './values.ts';
import { Writer } from './words.ts';

/** The statements of a BATCH request, which are called steps. */
export interface Batch {
  /** The text of each distinct statement. */
  readonly sql: Uint8Array;
  /** One record for each step. See `field`. */
  readonly steps: Uint8Array;
  /** The parameters of all steps, in order. */
  readonly parameters: Parameters;
}

export interface BatchStep extends Parameters {
  /** Consecutive steps with the same text share this object. */
  readonly sql: Uint8Array;
  /** Whether the step runs like EXEC_SQL and gets no response. Otherwise it runs like RUN. */
  readonly isSilent: boolean;
}

/** The offsets of the uint32 fields in a step's record. */
const field = { sqlStart: 0, sqlBytes: 4, isSilent: 8, typeCount: 12, valueBytes: 16 } as const;
const recordBytes = 20;

/** Follows each text, which keeps the SQL readable in logs. */
const separator = Buffer.from('\n');

const ownBufferBytes = 1024;

/** Encodes a batch. */
export class BatchWriter {
  #count = 0;
  readonly #texts = new Map<string, { readonly start: number; readonly bytes: number }>();
  readonly #sql = new Writer(ownBufferBytes);
  readonly #steps = new Writer(ownBufferBytes);
  readonly #types = new Writer(ownBufferBytes);
  readonly #values = new Writer(ownBufferBytes);

  get count(): number {
    return this.#count;
  }

  get sizeBytes(): number {
    return this.#sql.length + this.#steps.length + this.#types.length + this.#values.length;
  }

  /** Appends a step. `sql` must not contain a NUL. */
  add(sql: string, given: readonly Value[] | Parameters, isSilent = false): void {
    const types = this.#types;
    const values = this.#values;
    const typesBefore = types.length;
    const valuesBefore = values.length;
    if ('types' in given) {
      types.append(given.types);
      values.append(given.values);
    } else {
      let at = types.take(given.length);
      for (const value of given) types.bytes[at++] = writeParameter(values, value);
    }
    const text = this.#texts.get(sql) ?? this.#addText(sql);
    const at = this.#steps.take(recordBytes);
    const { bytes } = this.#steps;
    bytes.writeUInt32LE(text.start, at + field.sqlStart);
    bytes.writeUInt32LE(text.bytes, at + field.sqlBytes);
    bytes.writeUInt32LE(isSilent ? 1 : 0, at + field.isSilent);
    bytes.writeUInt32LE(types.length - typesBefore, at + field.typeCount);
    bytes.writeUInt32LE(values.length - valuesBefore, at + field.valueBytes);
    this.#count++;
  }

  #addText(sql: string): { readonly start: number; readonly bytes: number } {
    const bytes = Buffer.from(sql);
    const text = { start: this.#sql.length, bytes: bytes.length };
    this.#sql.append(bytes);
    this.#sql.append(separator);
    this.#texts.set(sql, text);
    return text;
  }

  finish(): Batch {
    const parameters = { types: this.#types.takeBytes(), values: this.#values.takeBytes() };
    return { sql: this.#sql.takeBytes(), steps: this.#steps.takeBytes(), parameters };
  }
}

/** Decodes the steps of a batch one at a time, so that a large batch needs no further memory. */
export class BatchReader {
  readonly #sql: Buffer;
  readonly #steps: DataView;
  readonly #types: Uint8Array;
  readonly #values: Buffer;
  #at = 0;
  #typesAt = 0;
  #valuesAt = 0;
  #text: Uint8Array | undefined;
  #textStart = 0;

  /** @throws WireError */
  constructor({ parameters, sql, steps }: Batch) {
    if (steps.length % recordBytes !== 0) throw new WireError('a step of a batch is incomplete');
    this.#sql = bufferOf(sql);
    this.#steps = new DataView(steps.buffer, steps.byteOffset, steps.length);
    this.#types = parameters.types;
    this.#values = bufferOf(parameters.values);
  }

  /** The number of unread steps. */
  get remaining(): number {
    return (this.#steps.byteLength - this.#at) / recordBytes;
  }

  /** The encoded size of their values. */
  get remainingBytes(): number {
    return this.#values.length - this.#valuesAt;
  }

  /**
   * The text of the next step.
   * @throws WireError
   */
  get sql(): Uint8Array {
    return this.#textAt(this.#at);
  }

  /** @throws WireError */
  next(): BatchStep {
    const { sql } = this;
    const isSilent = this.#read(this.#at, field.isSilent) !== 0;
    const typesAt = this.#typesAt;
    const valuesAt = this.#valuesAt;
    this.skip(1);
    const types = this.#types.subarray(typesAt, this.#typesAt);
    return { sql, isSilent, types, values: this.#values.subarray(valuesAt, this.#valuesAt) };
  }

  /** @throws WireError */
  skip(count: number): void {
    for (const end = this.#at + count * recordBytes; this.#at < end; this.#at += recordBytes) {
      this.#typesAt += this.#read(this.#at, field.typeCount);
      this.#valuesAt += this.#read(this.#at, field.valueBytes);
    }
    this.#checkParameters(this.#typesAt, this.#valuesAt);
  }

  /**
   * Returns the next steps as a batch of their own, without consuming them. It ends after `maxSteps`
   * steps or with the one that reaches `maxBytes`, or before a text that `accepts` rejects.
   * @throws WireError
   */
  peek(maxSteps: number, maxBytes: number, accepts: (sql: Uint8Array) => boolean): Batch {
    const all = this.#steps;
    const size = Math.min(maxSteps, this.remaining) * recordBytes;
    const steps = new Uint8Array(all.buffer, all.byteOffset + this.#at, size).slice();
    const records = new DataView(steps.buffer);
    const sql = new Writer(ownBufferBytes);
    const copies = new Map<number, { readonly start: number; readonly bytes: number }>();
    let typesEnd = this.#typesAt;
    let valuesEnd = this.#valuesAt;
    let at = 0;
    for (; at < size && sql.length + valuesEnd - this.#valuesAt < maxBytes; at += recordBytes) {
      const record = this.#at + at;
      const text = this.#textAt(record);
      let copy = copies.get(this.#textStart);
      if (copy?.bytes !== text.length) {
        if (!accepts(text)) break;
        copy = { start: sql.length, bytes: text.length };
        copies.set(this.#textStart, copy);
        sql.append(text);
        sql.append(separator);
      }
      records.setUint32(at + field.sqlStart, copy.start, true);
      typesEnd += this.#read(record, field.typeCount);
      valuesEnd += this.#read(record, field.valueBytes);
    }
    this.#checkParameters(typesEnd, valuesEnd);
    const types = this.#types.subarray(this.#typesAt, typesEnd);
    const values = this.#values.subarray(this.#valuesAt, valuesEnd);
    return { sql: sql.takeBytes(), steps: steps.subarray(0, at), parameters: { types, values } };
  }

  #textAt(record: number): Uint8Array {
    const start = this.#read(record, field.sqlStart);
    const bytes = this.#read(record, field.sqlBytes);
    if (start === this.#textStart && bytes === this.#text?.length) return this.#text;
    if (start + bytes > this.#sql.length) throw new WireError('the SQL of a step is missing');
    this.#textStart = start;
    this.#text = this.#sql.subarray(start, start + bytes);
    return this.#text;
  }

  #checkParameters(typesEnd: number, valuesEnd: number): void {
    if (typesEnd > this.#types.length || valuesEnd > this.#values.length)
      throw new WireError('the parameters of a step are missing');
  }

  #read(record: number, offset: number): number {
    return this.#steps.getUint32(record + offset, true);
  }
}

function bufferOf({ buffer, byteOffset, length }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, length);
}
