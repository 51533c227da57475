import * as fs from 'node:fs';
import { dirname } from 'node:path';
import { DiskFullError } from '../errors.ts';
import type { Disk, LogFile, ReadableFile, WritableFile } from './disk.ts';

/** The open flags for creating a file that must not exist yet. */
export const newFile = fs.constants.O_CREAT | fs.constants.O_EXCL | fs.constants.O_RDWR;

/**
 * A disk backed by node:fs. A durable write is a single write to a file opened with O_DSYNC, which
 * takes one trip through libuv's thread pool where write plus fdatasync would take two. The code
 * uses callbacks and raw descriptors, because Node's promises and FileHandles cost a third more CPU
 * time per append.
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
    const { close, sync, write } = writable(path, descriptor);
    if (process.platform !== 'darwin') return { writeDurably: write, close };
    // On macOS, O_DSYNC leaves the data in the drive's cache. libuv's fsync flushes that cache with
    // F_FULLFSYNC.
    return { writeDurably: (source, offset) => write(source, offset).then(sync), close };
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
      // Do not use the `call` helper here. It would report a full device as a DiskFullError, and
      // the caller would then retry its whole operation, including a rename that has already
      // happened.
      await new Promise<void>((resolve, reject) => {
        fs.fsync(descriptor, (error) => (error ? reject(error) : resolve()));
      });
    } finally {
      await closeDescriptor(directory, descriptor);
    }
  }
}

type Done<T> = (error: NodeJS.ErrnoException | null, value: T) => void;

/**
 * Calls a node:fs function. Rejects with a DiskFullError if the device is full, so that the caller
 * can wait for space.
 */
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

/**
 * Opens a file and returns a descriptor that the caller must close. A new file is given mode 0600
 * and its directory's owner.
 */
export async function openDescriptor(path: string, flags: number): Promise<number> {
  const descriptor = await call<number>(path, (done) => fs.open(path, flags, 0o600, done));
  if ((flags & fs.constants.O_EXCL) !== 0) await keepOwner(path, descriptor);
  return descriptor;
}

/**
 * Keeps reads from updating the access time. Such an update may have to wait for the file system's
 * journal, which is busy while large files are being removed. Only a file's owner may use this
 * flag.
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

/** Creates an empty file, leaving an existing one unchanged. */
export async function touch(path: string): Promise<void> {
  try {
    await closeDescriptor(path, await openDescriptor(path, newFile));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
}

/**
 * When running as root, gives a new file or socket the owner and group of its directory. Otherwise,
 * a command run by root in a service's data directory would leave files that the service cannot
 * open. The addon does the same for the segments that it creates.
 *
 * @param descriptor the open file's descriptor, or undefined for a socket
 */
export async function keepOwner(path: string, descriptor?: number): Promise<void> {
  if (process.geteuid?.() !== 0) return;
  const { uid, gid } = await call<fs.Stats>(path, (done) => fs.stat(dirname(path), done));
  if (uid === 0 && gid === 0) return;
  await new Promise<void>((resolve) => {
    // Ignore errors, because in some containers and on some network file systems, even root cannot
    // change ownership.
    const done = (): void => resolve();
    if (descriptor === undefined) fs.lchown(path, uid, gid, done);
    else fs.fchown(descriptor, uid, gid, done);
  });
}

/** Closes a descriptor from `openDescriptor`. `path` is only used for error messages. */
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

/**
 * Writes all of `source`, continuing after short writes, which usually occur just before the device
 * fills up.
 */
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

/** Reads synchronously until `target` is full or the file ends. */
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
