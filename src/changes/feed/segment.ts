import { open, rm } from 'node:fs/promises';
import { lineBytes } from './payload.ts';
import { DamagedFeedError, encodeRecord, type FeedRecord, headBytes, sizeAt } from './record.ts';

/** The metadata of a segment, as stored in the feed directory's index.json. */
export interface SegmentState {
  /** The number that names the file. An empty segment has no file. */
  readonly file: number;
  /**
   * The segment holds all of its database's commits with an index greater than `from` and at most
   * `to`.
   */
  readonly from: number;
  readonly to: number;
  /** The hash that identifies the last commit at or before `from` (see `markOf`). */
  readonly mark: number;
  /** The total size of the complete transactions in the file. The file itself may be longer. */
  readonly bytes: number;
  /**
   * The log index, identifying hash (see `markOf`) and timestamp of the segment's last transaction.
   * In an empty segment they are `from`, `mark` and 0, respectively.
   */
  readonly lastIndex: number;
  readonly lastMark: number;
  readonly lastTimeMs: number;
}

/** The directory that holds the segment files. */
export interface SegmentDirectory {
  pathOf(file: number): string;
  /** Creates the directory if it does not exist. */
  create(): Promise<void>;
  /** Queues `work` after all earlier work on the same file. `work` must not reject. */
  inOrder(file: number, work: () => Promise<void>): Promise<void>;
  /** Called after a read or write error. The segment has already removed itself. */
  onFailure(path: string, error: unknown): void;
}

/** Buffered records are flushed when they reach this size, or when `write` is called. */
const writeBytes = 256 * 1024;
/** Above this many unwritten bytes, the writer must wait for the disk. */
const maxUnwrittenBytes = 8 * writeBytes;
/** While the disk is full, a segment keeps up to this many unwritten bytes before it gives up. */
const maxRefusedBytes = 32 * writeBytes;

/**
 * A file that holds one database's change records for a range of the Raft log. The file is
 * append-only, and only the process that created it appends to it, so a crash cannot damage the
 * bytes that the feed directory's index.json refers to.
 */
export class Segment implements SegmentState {
  readonly file: number;
  readonly from: number;
  to: number;
  mark: number;
  bytes: number;
  lastIndex: number;
  lastMark: number;
  lastTimeMs: number;
  /** The timestamp of the first record that this process appended. */
  firstTimeMs: number | undefined;
  /**
   * The segment's size in bytes. Unlike `bytes`, it includes the records of an unfinished
   * transaction.
   */
  length: number;
  /** Whether the segment has expired or its file has failed. */
  isRemoved = false;
  readonly #directory: SegmentDirectory;
  /**
   * The most recent records. This includes the unwritten records and, as a cache for readers, those
   * of the last write.
   */
  #recent: Buffer[] = [];
  #recentStart: number;
  /** The records that have not yet been passed to a write. */
  #unwritten: Buffer[] = [];
  /** The records that did not fit on the disk. The next write retries them. */
  #refused: { readonly records: readonly Buffer[]; readonly error: unknown } | undefined;
  #takenBytes: number;
  #writtenBytes: number;
  #syncedBytes: number;
  /** Resolves when all queued work on the file is done. */
  #work: Promise<void> = Promise.resolve();

  constructor(directory: SegmentDirectory, state: SegmentState) {
    this.#directory = directory;
    this.file = state.file;
    this.from = state.from;
    this.to = state.to;
    this.mark = state.mark;
    this.bytes = state.bytes;
    this.lastIndex = state.lastIndex;
    this.lastMark = state.lastMark;
    this.lastTimeMs = state.lastTimeMs;
    this.length = state.bytes;
    this.#recentStart = state.bytes;
    this.#takenBytes = state.bytes;
    this.#writtenBytes = state.bytes;
    this.#syncedBytes = state.bytes;
  }

  /** Whether all records are in the file, and none remains in memory. */
  get isFlushed(): boolean {
    return this.#recent.length === 0;
  }

  get state(): SegmentState {
    const { bytes, file, from, lastIndex, lastMark, lastTimeMs, mark, to } = this;
    return { file, from, to, mark, bytes, lastIndex, lastMark, lastTimeMs };
  }

  /**
   * Appends a record. For backpressure, returns a promise if the caller must wait for the disk
   * before appending more.
   */
  append(record: FeedRecord): Promise<void> | undefined {
    if (this.isRemoved) return undefined;
    const bytes = encodeRecord(record);
    this.#recent.push(bytes);
    this.#unwritten.push(bytes);
    this.length += bytes.length;
    this.firstTimeMs ??= record.timeMs;
    if (record.isLast) {
      this.endWith(record, this.length);
      this.to = Math.max(this.to, record.index);
    }
    if (this.length - this.#takenBytes >= writeBytes) this.write();
    return this.length - this.#writtenBytes > maxUnwrittenBytes ? this.#work : undefined;
  }

  /** Makes `last` the segment's last transaction, ending at offset `bytes`. */
  endWith(last: Pick<FeedRecord, 'index' | 'mark' | 'timeMs'>, bytes: number): void {
    this.bytes = bytes;
    this.lastIndex = last.index;
    this.lastMark = last.mark;
    this.lastTimeMs = last.timeMs;
  }

  /**
   * Starts writing the buffered records to the file, and drops from memory the records that earlier
   * calls have finished writing.
   */
  write(): void {
    this.#forgetWritten();
    if (this.#unwritten.length === 0 && this.#refused === undefined) return;
    const records = this.#unwritten;
    const end = this.length;
    this.#unwritten = [];
    this.#takenBytes = end;
    void this.#inOrder((path) => this.#appendToFile(path, records, end));
  }

  /**
   * Appends records, and keeps them for a retry if the disk is full. Replicas tend to fill up
   * together, so no other server could fill the gap that dropping them would leave.
   */
  async #appendToFile(path: string, added: readonly Buffer[], end: number): Promise<void> {
    const refused = this.#refused;
    const records = refused?.records.concat(added) ?? added;
    try {
      if (this.#writtenBytes === 0) await this.#directory.create();
      const file = await open(path, 'a', 0o600);
      try {
        if (refused !== undefined) await file.truncate(this.#writtenBytes);
        await file.appendFile(joinedRecords(records));
      } finally {
        await file.close();
      }
      this.#writtenBytes = end;
      this.#refused = undefined;
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      const isFull = code === 'ENOSPC' || code === 'EDQUOT';
      if (!isFull || end - this.#writtenBytes > maxRefusedBytes) throw error;
      this.#refused = { records, error };
    }
  }

  /** Resolves once all appended records are durable, or the segment has been removed. */
  sync(): Promise<void> {
    this.write();
    if (this.#syncedBytes === this.length) return this.#work;
    return this.#inOrder(async (path) => {
      if (this.#refused !== undefined) throw this.#refused.error;
      const file = await open(path, 'r+');
      await file.datasync().finally(() => file.close());
      this.#syncedBytes = this.#writtenBytes;
    });
  }

  /**
   * Reads complete records starting at `offset`, about `lineBytes` in total, and never past the
   * last complete transaction. Returns undefined if the segment has been removed.
   * @param decode may throw a DamagedFeedError
   */
  async read<T>(offset: number, decode: (records: Buffer) => T): Promise<T | undefined> {
    if (this.isRemoved) return undefined;
    try {
      if (offset >= this.bytes) return decode(Buffer.alloc(0));
      if (offset >= this.#recentStart) return decode(this.#recentFrom(offset));
      const end = Math.min(this.bytes, this.#recentStart);
      return decode(await readRecords(this.#directory.pathOf(this.file), offset, end));
    } catch (error) {
      // Discard the segment only if its file is corrupt, missing or unreadable. Rethrow other
      // errors, such as running out of file descriptors or memory, which say nothing about the
      // file.
      const { code } = error as NodeJS.ErrnoException;
      if (!(error instanceof DamagedFeedError || code === 'ENOENT' || code === 'EIO')) throw error;
      this.#fail(error);
      return undefined;
    }
  }

  /** Removes the segment, and resolves once its file has been deleted. */
  remove(): Promise<void> {
    if (this.isRemoved) return this.#work;
    this.isRemoved = true;
    this.#recent = [];
    this.#refused = undefined;
    this.#unwritten = [];
    if (this.length === 0) return this.#work;
    // If this fails, the file is deleted on the next startup.
    const path = this.#directory.pathOf(this.file);
    this.#work = this.#directory.inOrder(this.file, () => rm(path).catch(() => {}));
    return this.#work;
  }

  #recentFrom(offset: number): Buffer {
    const recent = this.#recent;
    let first = recent.length;
    for (let start = this.length; start > offset && first > 0; ) {
      start -= recent[--first]?.length ?? 0;
    }
    let last = first;
    for (
      let end = offset;
      end < Math.min(this.bytes, offset + lineBytes) && last < recent.length;
    ) {
      end += recent[last++]?.length ?? 0;
    }
    return joinedRecords(recent.slice(first, last));
  }

  #forgetWritten(): void {
    if (this.#recent.length === 0) return;
    let count = 0;
    for (const { length } of this.#recent) {
      if (this.#recentStart + length > this.#writtenBytes) break;
      this.#recentStart += length;
      count++;
    }
    this.#recent = this.#recent.slice(count);
  }

  #inOrder(work: (path: string) => Promise<void>): Promise<void> {
    this.#work = this.#directory.inOrder(this.file, async () => {
      if (this.isRemoved) return;
      await work(this.#directory.pathOf(this.file)).catch((error: unknown) => this.#fail(error));
    });
    return this.#work;
  }

  #fail(error: unknown): void {
    if (this.isRemoved) return;
    void this.remove();
    this.#directory.onFailure(this.#directory.pathOf(this.file), error);
  }
}

/**
 * Reads about one line's worth of complete records from a file, starting at `offset`. Always reads
 * at least one.
 * @throws DamagedFeedError if the first record is truncated
 */
export async function readRecords(path: string, offset: number, end: number): Promise<Buffer> {
  const file = await open(path, 'r');
  const read = async (length: number): Promise<Buffer> => {
    const bytes = Buffer.allocUnsafe(Math.min(length, end - offset));
    const { bytesRead } = await file.read(bytes, 0, bytes.length, offset);
    if (bytesRead < bytes.length) throw new DamagedFeedError('the file ends too early');
    return bytes;
  };
  try {
    const bytes = await read(lineBytes + lineBytes / 8);
    let whole = 0;
    while (whole + headBytes <= bytes.length && whole + sizeAt(bytes, whole) <= bytes.length) {
      whole += sizeAt(bytes, whole);
    }
    if (whole > 0) return bytes.subarray(0, whole);
    const size = sizeAt(bytes, 0);
    if (offset + size > end) throw new DamagedFeedError('a record is incomplete');
    return await read(size);
  } finally {
    await file.close();
  }
}

function joinedRecords(records: readonly Buffer[]): Buffer {
  return records.length === 1 && records[0] !== undefined ? records[0] : Buffer.concat(records);
}
