/**
 * The file operations that the storage layer needs. There are three implementations: node-disk.ts
 * (node:fs), native-disk.ts (the addon), and the simulator's in-memory disk, which loses or tears
 * unsynced writes. All of them pass the tests in test/suites/conformance/disk.ts.
 *
 * Paths are absolute. A failed operation rejects with an error that has a Node-style `code`
 * (ENOENT, EEXIST, EIO), or with a DiskFullError if the device is full.
 */
export interface Disk {
  /** Lists a directory in no particular order. Rejects if the directory does not exist. */
  list(directory: string): Promise<readonly string[]>;
  /** Opens a file for reading. It stays readable until closed, even if it is removed. */
  openForReading(path: string): Promise<ReadableFile>;
  /** Creates a file with mode 0600. Rejects if the file exists. */
  create(path: string): Promise<WritableFile>;
  /** Opens an existing file for modification in place. */
  openForWriting(path: string): Promise<WritableFile>;
  /** Opens an existing file for durable writes, which must stay within its current size. */
  openLog(path: string): Promise<LogFile>;
  /**
   * Creates a zero-filled log file of `sizeBytes`, and makes both the file and its name durable.
   * The name has a `tmp-` prefix until the file is complete.
   *
   * This method is optional. An implementation only provides it if it can do the job faster than
   * the caller could with `create`, `write` and `rename`. It resolves to undefined if the file
   * system does not support the faster way, in which case the caller must use those methods.
   */
  readonly createLog?: (
    directory: string,
    name: string,
    sizeBytes: number,
  ) => Promise<LogFile | undefined>;
  /** A faster implementation of the checksum in crc.ts, if this disk has one. */
  readonly crc?: (bytes: Uint8Array, previous?: number) => number;
  /** Allocates a zeroed buffer for `writeDurably`, with the alignment that the disk requires. */
  allocate(sizeBytes: number): Buffer;
  /**
   * Tells the disk that a durable write has been pending for seconds. A backend whose writes can
   * get stuck in the kernel, such as io_uring, cancels and resubmits them. A write that is merely
   * slow is unaffected.
   */
  readonly nudge?: () => void;
  /** Renames a file, atomically replacing `to` if it exists. */
  rename(from: string, to: string): Promise<void>;
  remove(path: string): Promise<void>;
  /**
   * Returns the free space available to files in the directory. Absent if the disk cannot determine
   * it.
   */
  readonly freeBytes?: (directory: string) => Promise<number>;
  /** Makes file creations, renames and removals in the directory durable. */
  syncDirectory(directory: string): Promise<void>;
}

export interface ReadableFile {
  readonly sizeBytes: number;
  /**
   * The file descriptor, through which any thread of this process can read the file. Absent if
   * there is none.
   */
  readonly descriptor?: number;
  /**
   * Fills `target` from `offset`. Resolves to the number of bytes read, which is only short at the
   * end of the file.
   */
  read(target: Uint8Array, offset: number): Promise<number>;
  /** The synchronous form of `read`, which blocks the thread. */
  readNow(target: Uint8Array, offset: number): number;
  /**
   * Reads into several buffers with a single call, and resolves to the number of bytes read. It may
   * read fewer bytes than requested, so callers should go through `readScattered`, which handles
   * that.
   */
  readonly readTogether?: (targets: readonly Uint8Array[], offset: number) => Promise<number>;
  close(): Promise<void>;
}

export interface WritableFile {
  /** Writes bytes, extending the file if necessary. They are not durable until `sync`. */
  write(source: Uint8Array, offset: number): Promise<void>;
  /** Makes all previous writes and the file's size durable. */
  sync(): Promise<void>;
  /** Sets the file's size, padding with zeros if it grows. */
  truncate(sizeBytes: number): Promise<void>;
  close(): Promise<void>;
}

/**
 * The block size for direct I/O. The offset, length and buffer address of every `writeDurably` must
 * be multiples of it.
 */
export const blockBytes = 4096;

export interface LogFile {
  /**
   * Writes `source` at `offset` and makes it durable in a single operation. `source` must be all or
   * part of a buffer from `Disk.allocate`. Calls on the same file must not overlap.
   *
   * After a failure, the contents of that range are unknown and the caller must not retry. The
   * exception is a DiskFullError, after which the same bytes may be written to the same offset
   * again.
   */
  writeDurably(source: Uint8Array, offset: number): Promise<void>;
  close(): Promise<void>;
}

/** Reads an entire file into memory. Only use it for small files. */
export async function readWhole(disk: Disk, path: string): Promise<Buffer> {
  const file = await disk.openForReading(path);
  try {
    const bytes = Buffer.alloc(file.sizeBytes);
    return bytes.subarray(0, await file.read(bytes, 0));
  } finally {
    await file.close();
  }
}

/** Creates a file with the given contents. See `createDurably`. */
export function writeWhole(disk: Disk, path: string, bytes: Uint8Array): Promise<void> {
  return createDurably(disk, path, (file) => file.write(bytes, 0));
}

/**
 * When writing a large file, the number of bytes written between fsyncs. This bounds the amount of
 * unflushed data that a concurrent write to the Raft log may have to wait for, and is still large
 * enough not to slow down the large file.
 */
export const stepBytes = 1024 * 1024;

/**
 * Wraps a file so that it is synced incrementally as it is written. Otherwise, the operating system
 * would flush hundreds of MiB at the end and stall the Raft log on the same disk, where a 4 KiB
 * write could then take up to 0.25 s.
 */
export function durableInSteps(file: WritableFile, bytesPerStep = stepBytes): WritableFile {
  let writtenBytes = 0;
  return {
    write: async (source, offset) => {
      await file.write(source, offset);
      writtenBytes += source.length;
      if (writtenBytes >= bytesPerStep) await sync();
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
 * Creates a file, lets `write` fill it, and syncs its contents. The name is not durable until
 * `syncDirectory`. On any failure, the file is removed.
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

/**
 * Gives a temporary file its final name, which is not durable until `syncDirectory`. Some file
 * systems need free space for a rename. On failure the file is removed, so that the next attempt
 * can create it again under the same name.
 */
export async function renameOrRemove(disk: Disk, temporary: string, path: string): Promise<void> {
  try {
    await disk.rename(temporary, path);
  } catch (error) {
    await disk.remove(temporary).catch(() => {});
    throw error;
  }
}

/** Removes an obsolete file. It is not a disk failure if something else has already deleted it. */
export async function removeIfPresent(disk: Disk, path: string): Promise<void> {
  try {
    await disk.remove(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  }
}

/** Like `createDurably`, but keeps the file if `write` fails. */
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
