import * as fs from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { freeInSteps } from './free-in-steps.ts';
import { newFile, withoutAccessTime } from './node-disk.ts';

const read = promisify(fs.read);
const write = promisify(fs.write);
const fdatasync = promisify(fs.fdatasync);

/** Scratch files leave this share of the free space to the log. */
const shareLeft = 0.1;
/** The free space is looked at when a file has grown by so much. */
const lookAfterBytes = 16 * 1024 * 1024;

/**
 * The disk gets so much at a time, as soon as it is written. Otherwise the system keeps gigabytes and then writes all of them together, and
 * durable writes to the same disk wait.
 */
const syncAfterBytes = 8 * 1024 * 1024;
/** Most files are small, and closed before the system writes them at all. */
const smallBytes = 32 * 1024 * 1024;

/** Gives each file of this thread another name. */
let lastNumber = 0;

/**
 * A file without a name in this directory: see vfs/backing/scratch-file.ts. Its methods wait for the disk, and are for threads on which nobody
 * else waits.
 */
export class NodeScratchFile {
  readonly descriptor: number;
  readonly #directory: string;
  /** Free bytes that must stay. */
  readonly #leftBytes: number;
  /** The file may become so long before somebody looks at the free space again. */
  #grantedBytes = 0;
  #unsyncedBytes = 0;

  /** @param descriptor of a scratch file that another thread of this process has made. Undefined: makes a new one. */
  constructor(directory: string, descriptor?: number) {
    this.#directory = directory;
    this.#leftBytes = shareLeft * this.#freeBytes();
    if (descriptor !== undefined) {
      this.descriptor = descriptor;
      return;
    }
    // If the process ends between the two calls, recovery removes the file: it has the name of an unfinished one.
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

  /** Like `read`, while the thread does other things. */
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

  /** Like `write`, while the thread does other things. */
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
    if (this.#freeBytes() < this.#leftBytes + lookAfterBytes) return false;
    this.#grantedBytes = endBytes + lookAfterBytes;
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
