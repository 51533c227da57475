import { Failure } from '../../base/errors.ts';

/** Reports how many bytes are free in a directory, or undefined if that is unknown. */
export type FreeBytes = (directory: string) => number | undefined;

/** The disk space of a restore. Its errors name the directory that has too little. */
export class RestoreSpace {
  readonly #directory: string;
  readonly #advice: string;
  readonly #freeBytes: FreeBytes;

  /** @param advice how to make the command use another directory */
  constructor(directory: string, advice: string, freeBytes: FreeBytes) {
    this.#directory = directory;
    this.#advice = advice;
    this.#freeBytes = freeBytes;
  }

  /**
   * @param usedBytes the part of `totalBytes` that the restore has already written
   * @throws Failure unless the directory has room for `totalBytes`
   */
  require(totalBytes: number, usedBytes = 0): void {
    const available = usedBytes + (this.#freeBytes(this.#directory) ?? Number.POSITIVE_INFINITY);
    if (totalBytes <= available) return;
    const [needed, free] = [Math.ceil(totalBytes / 1e5) / 10, Math.floor(available / 1e5) / 10];
    throw this.#failure(`the restore needs at least ${needed} MB, and ${free} MB are free`);
  }

  /** Rewrites the error of a full disk, which another process can cause at any time. */
  explain(error: unknown): unknown {
    const isFull =
      error instanceof Error && 'code' in error && /^(ENOSPC|EDQUOT)$/.test(String(error.code));
    return isFull ? this.#failure('it filled up during the restore') : error;
  }

  #failure(detail: string): Failure {
    return new Failure(
      `there is not enough space in ${this.#directory} (${detail}): free some, or ${this.#advice}`,
    );
  }
}
