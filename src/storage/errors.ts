import { restartNeeded } from '../base/errors.ts';

/**
 * A file in the data directory is corrupt in a way that a crash cannot explain, so the server
 * refuses to start. The error gives the file, the offset, the problem, and what the operator can do
 * about it.
 */
export class StorageError extends Error {
  override readonly name = 'StorageError';
  readonly code: string = 'DQL_STORAGE';
  readonly path: string;
  /**
   * The byte offset at which the corruption starts, or undefined if it has no specific location.
   */
  readonly offset: number | undefined;
  readonly what: string;
  readonly nextStep: string;

  constructor(path: string, offset: number | undefined, what: string, nextStep: string) {
    super(`${path}${offset === undefined ? '' : ` at byte ${offset}`}: ${what}. ${nextStep}`);
    this.path = path;
    this.offset = offset;
    this.what = what;
    this.nextStep = nextStep;
  }
}

/** Corruption that a running server cannot repair, but that a startup which verifies every file may. */
export class RestartNeededError extends StorageError {
  override readonly code = restartNeeded;

  constructor(path: string, offset: number | undefined, what: string, cause?: unknown) {
    super(path, offset, what, 'A restart verifies all files, and uses the intact ones');
    this.cause = cause;
  }
}

/** Recognizes a `StorageError`, even one that has lost its class on the way from another thread. */
export function isStorageError(error: unknown): error is Error {
  return error instanceof Error && error.name === 'StorageError';
}

/** The device is full, or the user's quota is exhausted. */
export class DiskFullError extends Error {
  override readonly name = 'DiskFullError';
  readonly code = 'DQL_NO_SPACE';
  readonly path: string;

  constructor(path: string, cause: unknown) {
    super(`no space left on the device of ${path}`, { cause });
    this.path = path;
  }
}

/**
 * The error code of a `DiskStalledError`. Other threads must identify the error by this code,
 * because an error that is sent between threads loses its class.
 */
export const stalledDisk = 'DQL_DISK_STALLED';

/**
 * A durable write did not complete within the `StallMonitor` limit, so the disk is considered failed.
 */
export class DiskStalledError extends Error {
  override readonly name = 'DiskStalledError';
  readonly code = stalledDisk;
  readonly path: string;

  constructor(path: string, seconds: number) {
    super(
      `${path}: a write has not completed for ${seconds} s. The disk has stalled: check the kernel log`,
    );
    this.path = path;
  }
}
