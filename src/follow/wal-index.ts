// The WAL index in the file FILE-shm, as https://www.sqlite.org/walformat.html defines it.

import { pageBytes } from '../protocol/commands.ts';
import { writeAll } from '../runtime/process/write-all.ts';
import { locks, readAt } from './file-access.ts';
import { checksumOf, type LogEnd, walVersion } from './wal-log.ts';

const headerBytes = 48;
const backfilledAt = 96;
const readMarksAt = 100;
const attemptedAt = 128;
/** The two copies of the header and the checkpoint's fields displace the first block's first entries. */
const prefixBytes = 136;
const entriesPerBlock = 4096;
const slotsPerBlock = 8192;
const blockBytes = 32_768;
const unusedMark = 0xffff_ffff;

/** The first byte and the length of each lock. */
const lockRanges = {
  writeAndCheckpoint: [120, 2],
  /** Held by the readers that ignore the log, because the database has all its pages. */
  databaseReaders: [123, 1],
  /** Held by the other readers, one byte for each read mark. */
  logReaders: [124, 4],
  /** Held by every process that has the index open. */
  attached: [128, 1],
} as const;

/**
 * Publishes commits to SQLite's readers. The header always changes in a single write, because a
 * reader without write permission cannot repair one that a killed process has left half done.
 */
export class WalIndex {
  readonly #descriptor: number;
  /** The last block of the index. Earlier ones never change. */
  #block = new Uint32Array(blockBytes / 4);
  #frames = 0;

  constructor(descriptor: number) {
    this.#descriptor = descriptor;
  }

  /** Tries to change a lock. */
  lock(name: keyof typeof lockRanges, kind: 'shared' | 'exclusive' | 'none'): boolean {
    const [start, length] = lockRanges[name];
    return locks().lockRange(this.#descriptor, kind, start, length);
  }

  /** Returns true if the index describes this log, or the beginning of it. */
  describes({ frames, salt }: LogEnd): boolean {
    const header = readAt(this.#descriptor, 0, headerBytes);
    return header.subarray(32, 40).equals(salt) && header.readUInt32LE(16) <= frames;
  }

  /** Lets new readers see the log up to `end`. `numbers` has the page of each frame. */
  publish(end: LogEnd, numbers: readonly number[], pageCount: number): void {
    this.#add(numbers, end.frames);
    writeAll(this.#descriptor, [headers(end, pageCount)], 0);
  }

  /** Like `publish`, for a log that no reader is using. Needs the lock `logReaders`. */
  restart(end: LogEnd, numbers: readonly number[], pageCount: number): void {
    this.#frames = 0;
    this.#block.fill(0);
    this.#add(numbers, end.frames);
    // A reader without write permission needs a read mark that is in use.
    const marks = [0, 0, unusedMark, unusedMark, unusedMark];
    const checkpointFields = Uint32Array.of(0, ...marks, 0, 0, 0, 0);
    writeAll(
      this.#descriptor,
      [Buffer.concat([headers(end, pageCount), bytesOf(checkpointFields)])],
      0,
    );
  }

  /** Moves the unused read marks to `frames`. Returns true if no reader sees an earlier commit. */
  advanceReadMarks(frames: number): boolean {
    const marks = readAt(this.#descriptor, readMarksAt + 4, 16);
    const [first] = lockRanges.logReaders;
    const moved = [0, 1, 2, 3].map((at) => {
      if (marks.readUInt32LE(at * 4) === frames) return true;
      if (!locks().lockRange(this.#descriptor, 'exclusive', first + at, 1)) return false;
      this.#put(readMarksAt + 4 + at * 4, frames);
      return locks().lockRange(this.#descriptor, 'none', first + at, 1);
    });
    return moved.every(Boolean);
  }

  /** The number of frames that have been copied to the database. */
  get backfilled(): number {
    return readAt(this.#descriptor, backfilledAt, 4).readUInt32LE();
  }

  /** Runs `copy`, which copies `frames` frames to the database. Needs the lock `databaseReaders`. */
  backfill(frames: number, copy: () => void): void {
    this.#put(attemptedAt, frames);
    copy();
    this.#put(backfilledAt, frames);
  }

  #put(position: number, word: number): void {
    writeAll(this.#descriptor, [bytesOf(Uint32Array.of(word))], position);
  }

  /** Readers ignore the entries beyond their snapshot, and the others are written as they were. */
  #add(numbers: readonly number[], frames: number): void {
    const slots = new Uint16Array(this.#block.buffer, entriesPerBlock * 4);
    for (; this.#frames < frames; this.#frames++) {
      const position = this.#frames + prefixBytes / 4;
      const entry = position % entriesPerBlock;
      if (entry === 0) {
        this.#writeBlock();
        this.#block.fill(0);
      }
      const number = numbers[this.#frames] as number;
      let slot = (number * 383) % slotsPerBlock;
      while (slots[slot] !== 0) slot = (slot + 1) % slotsPerBlock;
      this.#block[entry] = number;
      slots[slot] = (position < entriesPerBlock ? this.#frames : entry) + 1;
    }
    this.#writeBlock();
  }

  #writeBlock(): void {
    const block = Math.floor((this.#frames - 1 + prefixBytes / 4) / entriesPerBlock);
    const start = block === 0 ? prefixBytes : 0;
    writeAll(this.#descriptor, [bytesOf(this.#block).subarray(start)], block * blockBytes + start);
  }
}

/** Returns both copies of the header. */
function headers({ checksum, frames, salt }: LogEnd, pageCount: number): Buffer {
  const isInitialized = 1;
  const words = new Uint32Array(headerBytes / 4);
  words.set([walVersion, 0, 0, isInitialized + (pageBytes << 16), frames, pageCount, ...checksum]);
  const header = bytesOf(words);
  salt.copy(header, 32);
  words.set(checksumOf(header.subarray(0, 40)), 10);
  return Buffer.concat([header, header]);
}

function bytesOf(words: Uint32Array): Buffer {
  return Buffer.from(words.buffer);
}
