import * as fs from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { freeInSteps } from './free-in-steps.ts';
import { newFile, withoutAccessTime } from './node-disk.ts';

const read = promisify(fs.read);
const write = promisify(fs.write);
const fdatasync = promisify(fs.fdatasync);

/**
 * Scratch files may not fill the disk. This fraction of the space that was free when a scratch file
 * was opened is kept free for the Raft log.
 */
const shareLeft = 0.1;
/** Free space is rechecked each time a file has grown by this much. */
const recheckAfterBytes = 16 * 1024 * 1024;

/**
 * Writes are synced every this many bytes. Otherwise, the operating system would buffer gigabytes
 * and flush them all at once, stalling durable writes to the same disk.
 */
const syncAfterBytes = 8 * 1024 * 1024;
/**
 * A scratch file is not synced until it exceeds this size. Most scratch files are small, and are
 * closed before the operating system writes them out at all.
 */
const smallBytes = 32 * 1024 * 1024;

/** A counter that gives each of this thread's files a unique name. */
let lastNumber = 0;

/**
 * An unlinked temporary file in a directory (see vfs/backing/scratch-file.ts). Its synchronous
 * methods block on the disk, so they are meant for threads with no other work waiting.
 */
export class NodeScratchFile {
  readonly descriptor: number;
  readonly #directory: string;
  /** The amount of space that must remain free. */
  readonly #leftBytes: number;
  /** The size that the file may reach before free space is checked again. */
  #grantedBytes = 0;
  #unsyncedBytes = 0;

  /**
   * @param descriptor a scratch file created by another thread of this process. If omitted, a new
   * one is created.
   */
  constructor(directory: string, descriptor?: number) {
    this.#directory = directory;
    this.#leftBytes = shareLeft * this.#freeBytes();
    if (descriptor !== undefined) {
      this.descriptor = descriptor;
      return;
    }
    // Give the file a `tmp-` prefix, so that startup recovery removes it if the process dies before
    // the unlink below.
    const unique = `${process.pid}-${process.hrtime.bigint()}-${++lastNumber}`;
    const path = join(directory, `tmp-scratch-${unique}`);
    this.descriptor = fs.openSync(path, newFile | withoutAccessTime, 0o600);
    fs.unlinkSync(path);
  }

  read(target: Uint8Array, offset: number): void {
    let at = 0;
    while (at < target.length) {
      const count = fs.readSync(this.descriptor, target, at, target.length - at, offset + at);
      if (count === 0) break;
      at += count;
    }
    target.fill(0, at);
  }

  write(source: Uint8Array, offset: number): boolean {
    if (!this.#mayReach(offset + source.length)) return false;
    try {
      for (let at = 0; at < source.length; ) {
        at += fs.writeSync(this.descriptor, source, at, source.length - at, offset + at);
      }
      if (this.#isSyncDue(source.length, offset)) fs.fdatasyncSync(this.descriptor);
      return true;
    } catch (error) {
      if (isFull(error)) return false;
      throw error;
    }
  }

  /** The asynchronous form of `read`. */
  async readLater(target: Uint8Array, offset: number): Promise<void> {
    for (let at = 0; at < target.length; ) {
      const { bytesRead } = await read(
        this.descriptor,
        target,
        at,
        target.length - at,
        offset + at,
      );
      if (bytesRead === 0) throw new Error('a scratch file is shorter than it was');
      at += bytesRead;
    }
  }

  /** The asynchronous form of `write`. */
  async writeLater(source: Uint8Array, offset: number): Promise<boolean> {
    if (!this.#mayReach(offset + source.length)) return false;
    try {
      for (let at = 0; at < source.length; ) {
        const done = await write(this.descriptor, source, at, source.length - at, offset + at);
        at += done.bytesWritten;
      }
      if (this.#isSyncDue(source.length, offset)) await fdatasync(this.descriptor);
      return true;
    } catch (error) {
      if (isFull(error)) return false;
      throw error;
    }
  }

  #isSyncDue(writtenBytes: number, offset: number): boolean {
    this.#unsyncedBytes += writtenBytes;
    if (this.#unsyncedBytes < syncAfterBytes || offset < smallBytes) return false;
    this.#unsyncedBytes = 0;
    return true;
  }

  truncate(sizeBytes: number): void {
    fs.ftruncateSync(this.descriptor, sizeBytes);
    this.#grantedBytes = Math.min(this.#grantedBytes, sizeBytes);
  }

  close(): void {
    freeInSteps(this.descriptor);
  }

  #mayReach(endBytes: number): boolean {
    if (endBytes <= this.#grantedBytes) return true;
    if (this.#freeBytes() < this.#leftBytes + recheckAfterBytes) return false;
    this.#grantedBytes = endBytes + recheckAfterBytes;
    return true;
  }

  #freeBytes(): number {
    const { bavail, bsize } = fs.statfsSync(this.#directory);
    return bavail * bsize;
  }
}

function isFull(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException;
  return code === 'ENOSPC' || code === 'EDQUOT' || code === 'EFBIG';
}
