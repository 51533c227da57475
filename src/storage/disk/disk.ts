/**
 * The file operations that this folder needs. There are three implementations: node-disk.ts (node:fs), native-disk.ts
 * (the addon), and the simulator's disk in memory, which loses or tears writes that were not synced. All of them pass
 * the tests in test/conformance/disk.ts.
 *
 * Paths are absolute. An operation that fails rejects with an error that has a `code` as errors of Node have (ENOENT,
 * EEXIST, EIO). When the device is full the operation rejects with a DiskFullError.
 */
export interface Disk {
  /** The names in a directory, unsorted. Rejects when the directory does not exist. */
  list(directory: string): Promise<readonly string[]>;
  /** A file that is removed while it is open can be read until it is closed. */
  openForReading(path: string): Promise<ReadableFile>;
  /** Creates a file with mode 0600. Rejects when the file exists. */
  create(path: string): Promise<WritableFile>;
  /** Opens an existing file to change it in place. */
  openForWriting(path: string): Promise<WritableFile>;
  /** Opens an existing file for durable writes. Writes must stay within its present size. */
  openLog(path: string): Promise<LogFile>;
  /**
   * Creates a log file of `sizeBytes` zeros; the file and its name are durable. Until the file is complete its name starts
   * with `tmp-`. Disks have this operation only when it is faster than `create`, `write` and `rename`. Resolves to undefined
   * when the file system does not support it: then use those.
   */
  readonly createLog?: (
    directory: string,
    name: string,
    sizeBytes: number,
  ) => Promise<LogFile | undefined>;
  /** A faster implementation of the checksum in crc.ts, if this disk has one. */
  readonly crc?: (bytes: Uint8Array, previous?: number) => number;
  /** Zeroed memory for `writeDurably`, aligned as the disk needs it. */
  allocate(sizeBytes: number): Buffer;
  /**
   * Tells the disk that a durable write has taken seconds. A disk whose writes can get stuck in the operating system then
   * starts them again in another way. A write that is only slow is not affected.
   */
  readonly nudge?: () => void;
  /** Replaces an existing `to` in one step. */
  rename(from: string, to: string): Promise<void>;
  remove(path: string): Promise<void>;
  /** How many bytes are free for files in the directory. Absent when the disk cannot tell. */
  readonly freeBytes?: (directory: string) => Promise<number>;
  /** Makes creations, renames and removals in the directory durable. */
  syncDirectory(directory: string): Promise<void>;
}

export interface ReadableFile {
  readonly sizeBytes: number;
  /** The number by which all threads of this process can read the file. Absent: there is none. */
  readonly descriptor?: number;
  /** Fills `target` with the bytes from `offset`. Resolves to their number, which is smaller at the end of the file. */
  read(target: Uint8Array, offset: number): Promise<number>;
  /** The same at once: the thread waits for the disk. */
  readNow(target: Uint8Array, offset: number): number;
  /** Reads into several targets with one call. Resolves to the number of bytes, which may be too small: call `readScattered` instead. */
  readonly readTogether?: (targets: readonly Uint8Array[], offset: number) => Promise<number>;
  close(): Promise<void>;
}

export interface WritableFile {
  /** Writes bytes and extends the file if necessary. They are durable only after `sync`. */
  write(source: Uint8Array, offset: number): Promise<void>;
  /** Makes all writes so far and the file's size durable. */
  sync(): Promise<void>;
  /** Sets the size of the file. Bytes that are added are zero. */
  truncate(sizeBytes: number): Promise<void>;
  close(): Promise<void>;
}

/** The block size of direct I/O: offset, length and memory address of `writeDurably` are multiples of it. */
export const blockBytes = 4096;

export interface LogFile {
  /**
   * Writes `source` at `offset` and makes it durable, in one operation. `source` is memory from `Disk.allocate`, or a part
   * of it. Wait for a call to end before the next on the same file.
   *
   * After a failure the file's content at that place is unknown, and the caller must not try again. The exception is a
   * full device (DiskFullError): then the caller may write the same bytes to the same place again.
   */
  writeDurably(source: Uint8Array, offset: number): Promise<void>;
  close(): Promise<void>;
}

/** Reads a whole file into memory: for small files only. */
export async function readWhole(disk: Disk, path: string): Promise<Buffer> {
  const file = await disk.openForReading(path);
  try {
    const bytes = Buffer.alloc(file.sizeBytes);
    return bytes.subarray(0, await file.read(bytes, 0));
  } finally {
    await file.close();
  }
}

/** Creates a file with these bytes, as `createDurably` does. */
export function writeWhole(disk: Disk, path: string, bytes: Uint8Array): Promise<void> {
  return createDurably(disk, path, (file) => file.write(bytes, 0));
}

/** Written between two syncs. The log has to wait for so much, and a large file takes no longer with such small steps. */
const stepBytes = 1024 * 1024;

/**
 * A file that becomes durable in steps while it is written. Otherwise the operating system would write hundreds of MiB at once at the
 * end, and the log would have to wait for that: 4 KiB take up to 0.25 s then.
 */
export function durableInSteps(file: WritableFile): WritableFile {
  let writtenBytes = 0;
  return {
    write: async (source, offset) => {
      await file.write(source, offset);
      writtenBytes += source.length;
      if (writtenBytes >= stepBytes) await sync();
    },
    sync,
    truncate: (sizeBytes) => file.truncate(sizeBytes),
    close: () => file.close(),
  };
  function sync(): Promise<void> {
    writtenBytes = 0;
    return file.sync();
  }
}

/**
 * Creates a file, waits until `write` has written its content, and makes the content durable. The file's name is durable only
 * after `syncDirectory`. When anything fails the file is removed again.
 */
export async function createDurably<Result>(
  disk: Disk,
  path: string,
  write: (file: WritableFile) => Promise<Result>,
): Promise<Result> {
  try {
    return await createAndKeep(disk, path, write);
  } catch (error) {
    await disk.remove(path).catch(() => {});
    throw error;
  }
}

/** Like `createDurably`, but the file stays when `write` fails. */
export async function createAndKeep<Result>(
  disk: Disk,
  path: string,
  write: (file: WritableFile) => Promise<Result>,
): Promise<Result> {
  const file = durableInSteps(await disk.create(path));
  try {
    const result = await write(file);
    await file.sync();
    return result;
  } finally {
    await file.close();
  }
}
