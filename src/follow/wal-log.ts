// The write-ahead log, as https://www.sqlite.org/fileformat2.html#the_write_ahead_log defines it.

import { randomFillSync } from 'node:crypto';
import { fdatasyncSync, ftruncateSync } from 'node:fs';
import { pageBytes } from '../protocol/commands.ts';
import { writeAll } from '../runtime/process/write-all.ts';
import { readAt } from './file-access.ts';

export const walVersion = 3_007_000;
/** This value declares that checksums are computed over little-endian words. */
const magic = 0x377f0682;
const headerBytes = 32;
const frameHeaderBytes = 24;
const frameBytes = frameHeaderBytes + pageBytes;
const bufferedFrames = 64;
/** While the command is stopped, a reader without write permission needs more than the header. */
const minLogBytes = headerBytes + 1;

export type Checksum = readonly [number, number];

/** The end of the last commit in a log. */
export interface LogEnd {
  readonly frames: number;
  readonly checksum: Checksum;
  readonly salt: Buffer;
}

/** Continues SQLite's checksum over bytes that are aligned to words. */
export function checksumOf(bytes: Buffer, [first, second]: Checksum = [0, 0]): Checksum {
  const words = new Int32Array(bytes.buffer, bytes.byteOffset, bytes.length / 4);
  let [a, b] = [first | 0, second | 0];
  for (let at = 0; at < words.length; at += 2) {
    a = (a + (words[at] as number) + b) | 0;
    b = (b + (words[at + 1] as number) + a) | 0;
  }
  return [a >>> 0, b >>> 0];
}

/** Appends transactions to a log, and finds the pages in it. */
export class WalLog {
  /** The page in each frame, including those of the open transaction. */
  numbers: number[] = [];
  /** The last committed frame of each page. Frames are numbered from 1. */
  readonly latest = new Map<number, number>();
  end: LogEnd = { frames: 0, checksum: [0, 0], salt: Buffer.alloc(8) };
  readonly #descriptor: number;
  readonly #buffer = Buffer.alloc(bufferedFrames * frameBytes);
  #buffered = 0;
  #checksum: Checksum = [0, 0];

  constructor(descriptor: number) {
    this.#descriptor = descriptor;
  }

  /** Reads the commits that the log has. Returns the database's size, or undefined if there are none. */
  recover(): number | undefined {
    const header = readAt(this.#descriptor, 0, headerBytes);
    if (!header.equals(headerWith(header.subarray(12, 24)))) {
      this.restart();
      return undefined;
    }
    this.#begin(header);
    for (let pageCount: number | undefined; ; ) {
      const frame = readAt(this.#descriptor, positionOf(this.numbers.length + 1), frameBytes);
      const stored = Buffer.from(frame.subarray(0, frameHeaderBytes));
      this.#seal(frame);
      if (!stored.equals(frame.subarray(0, frameHeaderBytes))) {
        this.rollBack();
        return pageCount;
      }
      if (frame.readUInt32BE(4) === 0) continue;
      pageCount = frame.readUInt32BE(4);
      this.#advanceEnd();
    }
  }

  /** Empties the log, whose pages must be durable in the database. */
  restart(): void {
    const header = headerWith(randomFillSync(Buffer.alloc(12), 4));
    writeAll(this.#descriptor, [Buffer.concat([header], minLogBytes)], 0);
    // A power cut must not leave the old header before some of its frames, which would be replayed.
    fdatasyncSync(this.#descriptor);
    // The old frames may hold values that have since been deleted.
    this.#truncate(0);
    this.#begin(header);
  }

  /** Adds a page. With the database's new `pageCount`, that commits the transaction. */
  append(number: number, page: Buffer, pageCount = 0): void {
    const start = this.#buffered++ * frameBytes;
    const frame = this.#buffer.subarray(start, start + frameBytes);
    frame.writeUInt32BE(number, 0);
    frame.writeUInt32BE(pageCount, 4);
    page.copy(frame, frameHeaderBytes);
    this.#seal(frame);
    if (pageCount === 0 && this.#buffered < bufferedFrames) return;
    const position = positionOf(this.numbers.length - this.#buffered + 1);
    writeAll(this.#descriptor, [this.#buffer.subarray(0, start + frameBytes)], position);
    this.#buffered = 0;
    if (pageCount > 0) this.#advanceEnd();
  }

  /** Discards the open transaction, and gives its disk space back. */
  rollBack(): void {
    if (this.numbers.length === this.end.frames) return;
    this.numbers.length = this.end.frames;
    this.#checksum = this.end.checksum;
    this.#buffered = 0;
    this.#truncate(this.end.frames);
  }

  /** Returns the committed contents of a page, or undefined if the log does not have it. */
  read(number: number): Buffer | undefined {
    const frame = this.latest.get(number);
    if (frame === undefined) return undefined;
    return readAt(this.#descriptor, positionOf(frame) + frameHeaderBytes, pageBytes);
  }

  sync(): void {
    fdatasyncSync(this.#descriptor);
  }

  #truncate(frames: number): void {
    ftruncateSync(this.#descriptor, Math.max(positionOf(frames + 1), minLogBytes));
  }

  #begin(header: Buffer): void {
    this.numbers = [];
    this.latest.clear();
    this.#checksum = [header.readUInt32BE(24), header.readUInt32BE(28)];
    this.end = { frames: 0, checksum: this.#checksum, salt: header.subarray(16, 24) };
  }

  /** Gives the next frame its salt and checksum. */
  #seal(frame: Buffer): void {
    const ofHeader = checksumOf(frame.subarray(0, 8), this.#checksum);
    this.#checksum = checksumOf(frame.subarray(frameHeaderBytes), ofHeader);
    this.end.salt.copy(frame, 8);
    putChecksum(frame, 16, this.#checksum);
    this.numbers.push(frame.readUInt32BE(0));
  }

  #advanceEnd(): void {
    const { numbers } = this;
    for (let at = this.end.frames; at < numbers.length; at++) {
      this.latest.set(numbers[at] as number, at + 1);
    }
    this.end = { ...this.end, frames: numbers.length, checksum: this.#checksum };
  }
}

function positionOf(frame: number): number {
  return headerBytes + (frame - 1) * frameBytes;
}

function headerWith(sequenceAndSalt: Buffer): Buffer {
  const header = Buffer.alloc(headerBytes);
  for (const [at, word] of [magic, walVersion, pageBytes].entries()) {
    header.writeUInt32BE(word, at * 4);
  }
  sequenceAndSalt.copy(header, 12);
  putChecksum(header, 24, checksumOf(header.subarray(0, 24)));
  return header;
}

function putChecksum(bytes: Buffer, at: number, [first, second]: Checksum): void {
  bytes.writeUInt32BE(first, at);
  bytes.writeUInt32BE(second, at + 4);
}
