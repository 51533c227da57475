import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { loadNativeAddon } from '../../../../src/runtime/native/addon.ts';
import type { Disk } from '../../../../src/storage/disk/disk.ts';
import { fastestCrc } from '../../../../src/storage/disk/fastest-crc.ts';

/** The inodes of all unreadable files, for the text files that are not read through a `Disk`. */
const unreadableInodes = new Set<number>();
/** The write buffers of earlier runs, by size. New ones would keep the garbage collector busy. */
const spareBuffers = new Map<number, Buffer[]>();
const crc = fastestCrc(loadNativeAddon().addon);
const ioError = () => Object.assign(new Error('i/o error'), { code: 'EIO' });

/**
 * Makes `readFile` fail on those files. It also keeps the other calls that bypass a `Disk` off the
 * thread pool, where most of a run's time would go.
 */
export function interceptFileSystem(): void {
  for (const name of ['mkdir', 'readdir', 'rename', 'rm', 'rmdir', 'stat', 'unlink']) {
    fs.promises[name] = async (...args) => fs[`${name}Sync`](...args);
  }
  for (const name of ['close', 'fstat', 'fsync', 'open', 'read', 'readdir', 'rename', 'write']) {
    fs[name] = (...args) => {
      const done = args.pop();
      (async () => fs[`${name}Sync`](...args))().then((result) => done(null, result), done);
    };
  }
  fs.promises.readFile = async (path, options) => {
    if (unreadableInodes.has(fs.statSync(path, { throwIfNoEntry: false })?.ino)) throw ioError();
    return fs.readFileSync(path, options);
  };
  syncBuiltinESMExports();
}

/**
 * A disk for thousands of short runs: it never waits for a thread or an fsync. Reads of a block
 * that was made unreadable fail with EIO, under whatever name its file has by then.
 */
export class LocalDisk implements Disk {
  readonly crc = crc;
  readonly #unreadable: { inode: number; offset: number }[] = [];
  readonly #open = new Set<number>();
  readonly #buffers: Buffer[] = [];

  makeUnreadable(path: string, offset: number): void {
    const { ino: inode } = fs.statSync(path);
    unreadableInodes.add(inode);
    this.#unreadable.push({ inode, offset: offset - (offset % 4096) });
  }

  get hasUnreadable(): boolean {
    return this.#unreadable.length > 0;
  }

  /** Closes every file, as the end of a process does. */
  closeAll(): void {
    for (const descriptor of this.#open) this.#close(descriptor);
    for (const buffer of this.#buffers.splice(0))
      spareBuffers.set(buffer.length, [buffer, ...(spareBuffers.get(buffer.length) ?? [])]);
    for (const { inode } of this.#unreadable) unreadableInodes.delete(inode);
  }

  async list(directory: string) {
    return fs.readdirSync(directory);
  }

  async openForReading(path: string) {
    const descriptor = this.#openFile(path, 'r');
    const { ino, size } = fs.fstatSync(descriptor);
    const readNow = (target: Uint8Array, from: number): number => {
      const hits = ({ inode, offset }) =>
        inode === ino && offset < from + target.length && from < offset + 4096;
      if (this.#unreadable.some(hits)) throw ioError();
      return fs.readSync(descriptor, target, 0, target.length, from);
    };
    const read = async (target: Uint8Array, from: number) => readNow(target, from);
    return { sizeBytes: size, read, readNow, close: async () => this.#close(descriptor) };
  }

  async create(path: string) {
    return this.#writable(this.#openFile(path, 'wx+'));
  }

  async openForWriting(path: string) {
    return this.#writable(this.#openFile(path, 'r+'));
  }

  async openLog(path: string) {
    const { close, write } = await this.openForWriting(path);
    return { writeDurably: write, close };
  }

  allocate(sizeBytes: number) {
    const buffer = spareBuffers.get(sizeBytes)?.pop() ?? Buffer.alloc(sizeBytes);
    this.#buffers.push(buffer);
    return buffer;
  }

  async rename(from: string, to: string) {
    fs.renameSync(from, to);
  }

  async remove(path: string) {
    fs.unlinkSync(path);
  }

  async syncDirectory() {}

  #writable(descriptor: number) {
    return {
      write: async (source: Uint8Array, offset: number) => {
        fs.writeSync(descriptor, source, 0, source.length, offset);
      },
      sync: async () => {},
      truncate: async (sizeBytes: number) => fs.ftruncateSync(descriptor, sizeBytes),
      close: async () => this.#close(descriptor),
    };
  }

  #openFile(path: string, flags: string): number {
    const descriptor = fs.openSync(path, flags);
    this.#open.add(descriptor);
    return descriptor;
  }

  #close(descriptor: number): void {
    if (this.#open.delete(descriptor)) fs.closeSync(descriptor);
  }
}
