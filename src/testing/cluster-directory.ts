import { mkdtempSync, rmSync, statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** A memory-backed directory on Linux. */
const inMemory = '/dev/shm';
/**
 * The free space required: the initial size of several servers' logs, plus as much again for data.
 * In containers, /dev/shm is often smaller than this.
 */
const neededBytes = 512 * 1024 ** 2;

/**
 * A directory for a test cluster's data, in memory if there is enough space. It is removed on
 * process exit at the latest.
 */
export class ClusterDirectory {
  readonly path = mkdtempSync(
    join(hasEnoughSpace(inMemory) ? inMemory : tmpdir(), 'dqlited-test-'),
  );
  readonly #remove = (): void => rmSync(this.path, { recursive: true, force: true });

  constructor() {
    process.once('exit', this.#remove);
  }

  remove(): void {
    process.off('exit', this.#remove);
    this.#remove();
  }
}

function hasEnoughSpace(directory: string): boolean {
  try {
    const { bavail, bsize } = statfsSync(directory);
    return bavail * bsize >= neededBytes;
  } catch {
    return false;
  }
}
