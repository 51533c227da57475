import * as fs from 'node:fs';
import type { Disk } from '../../../src/storage/disk/disk.ts';

/**
 * A disk for thousands of short runs: it never waits for a thread or an fsync. Reads of a block
 * that was made unreadable fail with EIO, under whatever name its file has by then.
 */
export class LocalDisk implements Disk {
  readonly #unreadable: { inode: number; offset: number }[] = [];
  readonly #open = new Set<number>();

  makeUnreadable(path: string, offset: number): void {
    this.#unreadable.push({ inode: fs.statSync(path).ino, offset: offset - (offset % 4096) });
  }

  get hasUnreadable(): boolean {
    return this.#unreadable.length > 0;
  }

  /** Closes every file, as the end of a process does. */
  closeAll(): void {
    for (const descriptor of this.#open) this.#close(descriptor);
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
      if (this.#unreadable.some(hits)) throw Object.assign(new Error('i/o error'), { code: 'EIO' });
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
    return Buffer.alloc(sizeBytes);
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
