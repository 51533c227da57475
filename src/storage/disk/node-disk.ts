import * as fs from 'node:fs';
import { dirname } from 'node:path';
import { DiskFullError } from '../errors.ts';
import type { Disk, LogFile, ReadableFile, WritableFile } from './disk.ts';

/** The flags to create a file. It must not exist. */
export const newFile = fs.constants.O_CREAT | fs.constants.O_EXCL | fs.constants.O_RDWR;

/**
 * A disk that uses node:fs. A durable write is one write to a file that is open with O_DSYNC: it uses libuv's thread pool
 * once, while write and fdatasync would use it twice. The code uses callbacks and file descriptors because the promises and
 * FileHandles of Node take a third more processor time for each append.
 */
export class NodeDisk implements Disk {
  list(directory: string): Promise<readonly string[]> {
    return call(directory, (done) => fs.readdir(directory, done));
  }

  async openForReading(path: string): Promise<ReadableFile> {
    const descriptor = await openToRead(path);
    const stats = await call<fs.Stats>(path, (done) => fs.fstat(descriptor, done));
    return {
      sizeBytes: stats.size,
      descriptor,
      read: (target, offset) => readFully(path, descriptor, target, offset),
      readNow: (target, offset) => readFullyNow(descriptor, target, offset),
      readTogether: (targets, offset) =>
        call(path, (done) => fs.readv(descriptor, targets, offset, done)),
      close: () => closeDescriptor(path, descriptor),
    };
  }

  async create(path: string): Promise<WritableFile> {
    return writable(path, await openDescriptor(path, newFile));
  }

  async openForWriting(path: string): Promise<WritableFile> {
    return writable(path, await openDescriptor(path, fs.constants.O_RDWR));
  }

  async openLog(path: string): Promise<LogFile> {
    const descriptor = await openDescriptor(path, fs.constants.O_WRONLY | fs.constants.O_DSYNC);
    return {
      writeDurably: (source, offset) => writeFully(path, descriptor, source, offset),
      close: () => closeDescriptor(path, descriptor),
    };
  }

  allocate(sizeBytes: number): Buffer {
    return Buffer.alloc(sizeBytes);
  }

  rename(from: string, to: string): Promise<void> {
    return call(to, (done) => fs.rename(from, to, done));
  }

  remove(path: string): Promise<void> {
    return call(path, (done) => fs.unlink(path, done));
  }

  async freeBytes(directory: string): Promise<number> {
    const { bavail, bsize } = await call<fs.StatsFs>(directory, (done) =>
      fs.statfs(directory, done),
    );
    return bavail * bsize;
  }

  async syncDirectory(directory: string): Promise<void> {
    const descriptor = await openDescriptor(
      directory,
      fs.constants.O_RDONLY | fs.constants.O_DIRECTORY,
    );
    try {
      // Not through `call`: it reports a full device as DiskFullError, and the caller would repeat a rename that is done.
      await new Promise<void>((resolve, reject) => {
        fs.fsync(descriptor, (error) => (error ? reject(error) : resolve()));
      });
    } finally {
      await closeDescriptor(directory, descriptor);
    }
  }
}

type Done<T> = (error: NodeJS.ErrnoException | null, value: T) => void;

/** Calls a function of node:fs. Rejects with a DiskFullError when the device is full: the caller may wait for space. */
function call<T = void>(path: string, start: (done: Done<T>) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    start((error, value) => (error ? reject(translated(path, error)) : resolve(value)));
  });
}

function translated(path: string, error: NodeJS.ErrnoException): Error {
  return error.code === 'ENOSPC' || error.code === 'EDQUOT'
    ? new DiskFullError(path, error)
    : error;
}

/** Opens a file; the caller closes the descriptor. A new file gets mode 0600 and the owner of its directory. */
export async function openDescriptor(path: string, flags: number): Promise<number> {
  const descriptor = await call<number>(path, (done) => fs.open(path, flags, 0o600, done));
  if ((flags & fs.constants.O_EXCL) !== 0) await keepOwner(path, descriptor);
  return descriptor;
}

/**
 * With this flag a read does not store when it happened. Otherwise it may have to wait for the journal of the file system, which is busy
 * while large files are removed. Only the owner of a file may use the flag.
 */
export const withoutAccessTime = fs.constants.O_NOATIME ?? 0;

async function openToRead(path: string): Promise<number> {
  try {
    return await openDescriptor(path, fs.constants.O_RDONLY | withoutAccessTime);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EPERM') throw error;
    return openDescriptor(path, fs.constants.O_RDONLY);
  }
}

/** Creates an empty file. An existing file stays as it is. */
export async function touch(path: string): Promise<void> {
  try {
    await closeDescriptor(path, await openDescriptor(path, newFile));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
}

/**
 * Gives a new file or socket the owner and group of its directory, when this process runs as root. Otherwise a command that
 * root runs in the data directory of a service would leave files that the service cannot open. The addon does the same for
 * the segments that it creates.
 *
 * @param descriptor of the open file; undefined for a socket
 */
export async function keepOwner(path: string, descriptor?: number): Promise<void> {
  if (process.geteuid?.() !== 0) return;
  const { uid, gid } = await call<fs.Stats>(path, (done) => fs.stat(dirname(path), done));
  if (uid === 0 && gid === 0) return;
  await new Promise<void>((resolve) => {
    // Errors are ignored: in some containers and on some network file systems root may not change the owner.
    const done = (): void => resolve();
    if (descriptor === undefined) fs.lchown(path, uid, gid, done);
    else fs.fchown(descriptor, uid, gid, done);
  });
}

/** Closes a descriptor from `openDescriptor`; `path` is for the error message. */
export function closeDescriptor(path: string, descriptor: number): Promise<void> {
  return call(path, (done) => fs.close(descriptor, (error) => done(error ?? null)));
}

function writable(path: string, descriptor: number): WritableFile {
  return {
    write: (source, offset) => writeFully(path, descriptor, source, offset),
    sync: () => call(path, (done) => fs.fsync(descriptor, done)),
    truncate: (sizeBytes) => call(path, (done) => fs.ftruncate(descriptor, sizeBytes, done)),
    close: () => closeDescriptor(path, descriptor),
  };
}

/** Writes all of `source`. The kernel may write only a part at a time, usually just before the device is full. */
function writeFully(
  path: string,
  descriptor: number,
  source: Uint8Array,
  offset: number,
): Promise<void> {
  return new Promise((resolve, reject) => {
    let from = 0;
    function next(): void {
      fs.write(descriptor, source, from, source.length - from, offset + from, written);
    }
    function written(error: NodeJS.ErrnoException | null, count: number): void {
      from += count;
      if (error) reject(translated(path, error));
      else if (from === source.length) resolve();
      else next();
    }
    next();
  });
}

async function readFully(
  path: string,
  descriptor: number,
  target: Uint8Array,
  offset: number,
): Promise<number> {
  let filled = 0;
  while (filled < target.length) {
    const at = filled;
    const count = await call<number>(path, (done) =>
      fs.read(descriptor, target, at, target.length - at, offset + at, (error, bytes) =>
        done(error, bytes),
      ),
    );
    if (count === 0) break;
    filled += count;
  }
  return filled;
}

/** Reads until `target` is full or the file ends. The thread waits for the disk. */
export function readFullyNow(descriptor: number, target: Uint8Array, offset: number): number {
  let filled = 0;
  while (filled < target.length) {
    const left = target.length - filled;
    const count = fs.readSync(descriptor, target, filled, left, offset + filled);
    if (count === 0) break;
    filled += count;
  }
  return filled;
}
