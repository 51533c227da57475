import { closeSync, openSync, readSync } from 'node:fs';
import { RawText, type SqlValue } from '../changes/diff/change.ts';
import { writeAll } from '../runtime/process/write-all.ts';
import { bytesOf } from './literals.ts';

const writeBytes = 1024 ** 2;
const readBytes = 16 * 1024;
const lengthBytes = 4;
/** The most that a value takes apart from its text or blob. */
const fixedBytes = 9;

const tag = { null: 0, integer: 1, real: 2, text: 3, blob: 4, rawText: 5 } as const;

/** An append-only temporary file of rows, so that the size of an undo is not limited by memory. */
export class RowFile {
  readonly #file: number;
  /** The end of the file, which has not been written yet, and starts at `#tailAt`. */
  #tail = Buffer.alloc(writeBytes);
  #tailAt = 0;
  #tailBytes = 0;
  /** The part of the file that was read last. */
  #cache = Buffer.alloc(readBytes);
  #cacheAt = 0;
  #cacheBytes = 0;

  constructor(path: string) {
    this.#file = openSync(path, 'w+', 0o600);
  }

  /** The position that the next row will get. */
  get sizeBytes(): number {
    return this.#tailAt + this.#tailBytes;
  }

  /** Returns the row's position. */
  append(row: readonly SqlValue[]): number {
    let maxBytes = lengthBytes + fixedBytes * row.length;
    for (const value of row) {
      if (typeof value === 'string') maxBytes += 3 * value.length;
      else if (typeof value === 'object' && value !== null) maxBytes += bytesOf(value).length;
    }
    if (this.#tailBytes + maxBytes > this.#tail.length) {
      const filled = this.#tail.subarray(0, this.#tailBytes);
      if (filled.length > 0) writeAll(this.#file, [filled], this.#tailAt);
      this.#tailAt += this.#tailBytes;
      this.#tailBytes = 0;
      if (maxBytes > this.#tail.length) this.#tail = Buffer.alloc(maxBytes);
    }
    const start = this.#tailBytes;
    this.#tailBytes = encode(row, this.#tail, start);
    return this.#tailAt + start;
  }

  read(position: number): SqlValue[] {
    if (position >= this.#tailAt) return decode(this.#tail, position - this.#tailAt);
    this.#load(position, lengthBytes);
    this.#load(position, this.#cache.readUInt32LE(position - this.#cacheAt));
    return decode(this.#cache, position - this.#cacheAt);
  }

  /** Returns the position of the row after this one. */
  endOf(position: number): number {
    if (position >= this.#tailAt)
      return position + this.#tail.readUInt32LE(position - this.#tailAt);
    this.#load(position, lengthBytes);
    return position + this.#cache.readUInt32LE(position - this.#cacheAt);
  }

  close(): void {
    closeSync(this.#file);
  }

  #load(position: number, length: number): void {
    if (position >= this.#cacheAt && position + length <= this.#cacheAt + this.#cacheBytes) return;
    if (length > this.#cache.length) this.#cache = Buffer.alloc(length);
    this.#cacheAt = position;
    this.#cacheBytes = readSync(this.#file, this.#cache, 0, Math.max(length, readBytes), position);
  }
}

function encode(row: readonly SqlValue[], to: Buffer, start: number): number {
  let at = start + lengthBytes;
  for (const value of row) {
    to[at++] = tagOf(value);
    if (typeof value === 'bigint') at = to.writeBigInt64LE(value, at);
    else if (typeof value === 'number') at = to.writeDoubleLE(value, at);
    else if (value !== null) {
      const from = at + lengthBytes;
      const length =
        typeof value === 'string' ? to.write(value, from) : bytesOf(value).copy(to, from);
      at = to.writeUInt32LE(length, at) + length;
    }
  }
  to.writeUInt32LE(at - start, start);
  return at;
}

function tagOf(value: SqlValue): number {
  if (value === null) return tag.null;
  if (typeof value === 'bigint') return tag.integer;
  if (typeof value === 'number') return tag.real;
  if (typeof value === 'string') return tag.text;
  return value instanceof RawText ? tag.rawText : tag.blob;
}

function decode(from: Buffer, start: number): SqlValue[] {
  const row: SqlValue[] = [];
  const end = start + from.readUInt32LE(start);
  for (let at = start + lengthBytes; at < end; ) {
    const type = from[at++];
    if (type === tag.null) row.push(null);
    else if (type === tag.integer || type === tag.real) {
      row.push(type === tag.real ? from.readDoubleLE(at) : from.readBigInt64LE(at));
      at += 8;
    } else {
      const first = at + lengthBytes;
      at = first + from.readUInt32LE(at);
      row.push(contentOf(type, from, first, at));
    }
  }
  return row;
}

function contentOf(type: number | undefined, from: Buffer, start: number, end: number): SqlValue {
  if (type === tag.text) return from.toString('utf8', start, end);
  const bytes = Buffer.from(from.subarray(start, end));
  return type === tag.blob ? bytes : new RawText(bytes);
}
