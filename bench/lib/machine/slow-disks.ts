import { mkdirSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Conditions } from '../comparison/cells.ts';
import { atExit, compile, run, startHelper } from './native.ts';

const sizeBytes = 4 * 2 ** 30;

/**
 * Gives each server a disk with slow flushes. Each disk is ext4 on a loop device, backed by a file
 * system that delays fsync (native/slow-disk.c). The delay therefore applies regardless of how a
 * server writes.
 */
export class SlowDisks {
  readonly #base: string;
  readonly #delayUs: number;
  readonly #mounted: string[] = [];
  #forget = (): void => {};

  constructor(base: string, conditions: Conditions) {
    this.#base = base;
    this.#delayUs = conditions.syncDelayMs * 1000;
  }

  /** Returns the mount point of a server's disk. */
  directoryOf(id: number): string {
    return join(this.#base, `disk-${id}`);
  }

  async mount(): Promise<void> {
    const program = compile('slow-disk');
    this.#forget = atExit(() => this.unmount());
    for (const id of [1, 2, 3]) {
      const image = join(this.#base, `image-${id}`);
      const slow = join(this.#base, `slow-${id}`);
      writeFileSync(image, '');
      truncateSync(image, sizeBytes);
      run('mkfs.ext4', '-q', '-F', '-E', 'nodiscard', image);
      for (const directory of [slow, this.directoryOf(id)]) mkdirSync(directory);
      await startHelper(program, [slow, image, String(this.#delayUs)]);
      this.#mounted.push(slow);
      // Without `noinit_itable`, ext4 would fill in its inode tables during the measurements.
      run('mount', '-o', 'loop,noinit_itable', join(slow, 'disk'), this.directoryOf(id));
      this.#mounted.push(this.directoryOf(id));
    }
  }

  /**
   * Unmounts the disks, which also stops the processes that serve them. It does so lazily, because
   * servers that have just been killed may still have files open.
   */
  unmount(): void {
    this.#forget();
    for (let at = this.#mounted.pop(); at !== undefined; at = this.#mounted.pop())
      run('umount', '--lazy', at);
  }
}
