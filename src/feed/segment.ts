import { appendFile, open, rm } from 'node:fs/promises';
import { lineBytes } from './payload.ts';
import { DamagedFeedError, encodeRecord, type FeedRecord, headBytes, sizeAt } from './record.ts';

/** What the index of the folder keeps of a segment. */
export interface SegmentState {
  /** The name of the file. A segment without records has no file. */
  readonly file: number;
  /** The segment has all commits of its database with an index above `from`, up to `to`. */
  readonly from: number;
  readonly to: number;
  /** The mark of a cursor at `from`. */
  readonly mark: number;
  /** The size of its whole transactions. The file may be longer. */
  readonly bytes: number;
  /** Of the last transaction. Without one they are `from`, `mark` and 0. */
  readonly lastIndex: number;
  readonly lastMark: number;
  readonly lastTimeMs: number;
}

/** Where a segment has its file. */
export interface SegmentFolder {
  pathOf(file: number): string;
  /** Creates the folder if it does not exist. */
  create(): Promise<void>;
  /** Does the work on one file in the order of the calls. `work` must not reject. */
  inOrder(file: number, work: () => Promise<void>): Promise<void>;
  /** Called when a file cannot be written or read. The segment has removed itself. */
  onFailure(path: string, error: unknown): void;
}

/** Records are written when they have this size, or when `write` is called. */
const writeBytes = 256 * 1024;
/** The writer waits for the disk when so much is not written. */
const mostUnwrittenBytes = 8 * writeBytes;

/**
 * A file with the records of one database for a range of the log. The file only grows, and only in the process that has begun it. So the
 * bytes that the index of the folder names are the same after any crash.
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
  /** The time of the first record that this process has appended. */
  firstTimeMs: number | undefined;
  /** The size with the records of an unfinished transaction. */
  length: number;
  /** The segment has expired, or its file has failed. */
  isRemoved = false;
  readonly #folder: SegmentFolder;
  /** The last records: those that are not written yet, and for readers those of the last write. */
  #recent: Buffer[] = [];
  #recentStart: number;
  /** Records that no write has taken yet. */
  #unwritten: Buffer[] = [];
  #takenBytes: number;
  #writtenBytes: number;
  #syncedBytes: number;
  /** Resolves when the work on the file is done. */
  #work: Promise<void> = Promise.resolve();

  constructor(folder: SegmentFolder, state: SegmentState) {
    this.#folder = folder;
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

  get state(): SegmentState {
    const { bytes, file, from, lastIndex, lastMark, lastTimeMs, mark, to } = this;
    return { file, from, to, mark, bytes, lastIndex, lastMark, lastTimeMs };
  }

  /** Returns a promise when the next record has to wait for the disk. */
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
    return this.length - this.#writtenBytes > mostUnwrittenBytes ? this.#work : undefined;
  }

  /** The last transaction is this one, and ends at `bytes`. */
  endWith(last: Pick<FeedRecord, 'index' | 'mark' | 'timeMs'>, bytes: number): void {
    this.bytes = bytes;
    this.lastIndex = last.index;
    this.lastMark = last.mark;
    this.lastTimeMs = last.timeMs;
  }

  /** Begins to write what was appended. Records that earlier calls have written leave the memory. */
  write(): void {
    this.#forgetWritten();
    if (this.#unwritten.length === 0) return;
    const records = this.#unwritten;
    const end = this.length;
    this.#unwritten = [];
    this.#takenBytes = end;
    void this.#inOrder(async (path) => {
      if (this.#writtenBytes === 0) await this.#folder.create();
      await appendFile(path, joinedRecords(records), { mode: 0o600 });
      this.#writtenBytes = end;
    });
  }

  /** Resolves when all appended records are durable, or the segment is removed. */
  sync(): Promise<void> {
    this.write();
    if (this.#syncedBytes === this.length) return this.#work;
    return this.#inOrder(async (path) => {
      const file = await open(path, 'r+');
      await file.datasync().finally(() => file.close());
      this.#syncedBytes = this.#writtenBytes;
    });
  }

  /**
   * Reads whole records from `offset` on: about the size of a line, and none behind `bytes`. Undefined: the segment is removed.
   * @param decode may throw a DamagedFeedError
   */
  async read<T>(offset: number, decode: (records: Buffer) => T): Promise<T | undefined> {
    if (this.isRemoved) return undefined;
    try {
      if (offset >= this.bytes) return decode(Buffer.alloc(0));
      if (offset >= this.#recentStart) return decode(this.#recentFrom(offset));
      const end = Math.min(this.bytes, this.#recentStart);
      return decode(await readRecords(this.#folder.pathOf(this.file), offset, end));
    } catch (error) {
      // A shortage of file descriptors or of memory says nothing about the file.
      const { code } = error as NodeJS.ErrnoException;
      if (!(error instanceof DamagedFeedError || code === 'ENOENT' || code === 'EIO')) throw error;
      this.#fail(error);
      return undefined;
    }
  }

  /** Resolves when the file is gone. */
  remove(): Promise<void> {
    if (this.isRemoved) return this.#work;
    this.isRemoved = true;
    this.#recent = [];
    this.#unwritten = [];
    if (this.length === 0) return this.#work;
    // The next start removes a file that stays.
    const path = this.#folder.pathOf(this.file);
    this.#work = this.#folder.inOrder(this.file, () => rm(path).catch(() => {}));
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
    let count = 0;
    for (const { length } of this.#recent) {
      if (this.#recentStart + length > this.#writtenBytes) break;
      this.#recentStart += length;
      count++;
    }
    this.#recent.splice(0, count);
  }

  #inOrder(work: (path: string) => Promise<void>): Promise<void> {
    this.#work = this.#folder.inOrder(this.file, async () => {
      if (this.isRemoved) return;
      await work(this.#folder.pathOf(this.file)).catch((error: unknown) => this.#fail(error));
    });
    return this.#work;
  }

  #fail(error: unknown): void {
    if (this.isRemoved) return;
    void this.remove();
    this.#folder.onFailure(this.#folder.pathOf(this.file), error);
  }
}

/**
 * Reads whole records of a file from `offset` on: about the size of a line, but at least one.
 * @throws DamagedFeedError when no record ends in time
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
