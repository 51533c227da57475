import { realpath, stat } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';
import { Worker } from 'node:worker_threads';
import type { LoadedFile } from '../admin/load.ts';
import type { SqlFeatures } from '../admin/sql-features.ts';
import { Failure, UsageError } from '../base/errors.ts';
import { pageBytes } from '../protocol/commands.ts';
import { Freelist } from '../vfs/freelist.ts';
import { untilAborted } from '../wire/deadline.ts';
import type { ExaminationData, ExaminedImage, FromExamination } from './messages.ts';
import { OverlayFile } from './overlay-file.ts';
import type { Violation } from './violation.ts';

/** The worker's entry point: TypeScript when running from source, and JavaScript when compiled. */
const workerEntry = new URL(
  import.meta.url.endsWith('.ts') ? './examination-worker.ts' : './examination-worker.cjs',
  import.meta.url,
);

/** The number of pages to read at a time. */
export const partPages = 256;

/** Controls how a file is validated. */
export type SqliteFileOptions = Pick<ExaminationData, 'force' | 'isQuick'> & {
  /** The name to use for the file in messages, instead of its path. */
  readonly name?: string;
  readonly signal: AbortSignal | undefined;
  /** Called at most once, and only if the file depends on functions, collations or modules. */
  readonly askServer?: () => Promise<SqlFeatures>;
  /** Saves starting a thread, which costs far more than validating a small file. */
  readonly thread?: ExaminationThread | undefined;
};

/**
 * An SQLite file in the form that a server accepts. If the file is corrupt or is modified while it
 * is being read, iterating over `pages` throws. The error may come as late as after the last page.
 */
export interface SqliteFile extends LoadedFile {
  /** What was converted, and which features the servers lack. */
  readonly notes: readonly string[];
  /** Resolves once SQLite's integrity check has passed, to its warnings about rows. */
  readonly sound: Promise<readonly Violation[]>;
}

/**
 * Calls `work` with a file as SQLite would see it: with symlinks resolved, the write-ahead log
 * applied, and a hot journal rolled back. The file itself is not modified. SQLite validates it
 * concurrently on a worker thread.
 * @throws UsageError if the file does not exist or is not a database, or Failure if it is corrupt
 */
export async function withSqliteFile<T>(
  given: string,
  { askServer, force, isQuick, name = given, signal, thread }: SqliteFileOptions,
  work: (file: SqliteFile) => Promise<T>,
): Promise<T> {
  const path = await regularFile(given);
  const refuseChanges = await changeDetector(path, name);
  // A file that is modified while being read looks corrupt, so check for modifications before
  // reporting an error.
  const explained = <R>(result: Promise<R>): Promise<R> =>
    untilAborted(result, signal).catch(async (error: unknown) => {
      await refuseChanges();
      throw error;
    });
  const used = thread ?? new ExaminationThread();
  const examination = new Examination(used.worker, { path, name, force, isQuick }, askServer);
  let file: OverlayFile | undefined;
  try {
    const { foreignIndexes, notes, overlay, pageCount } = await explained(examination.image);
    const opened = new OverlayFile(overlay);
    file = opened;
    const sound = explained(examination.sound);
    sound.catch(() => {});
    async function* pages(): AsyncGenerator<Buffer> {
      const memory = Buffer.allocUnsafe(Math.min(partPages, pageCount) * pageBytes);
      const one = memory.subarray(0, pageBytes);
      const page = (n: number) => (opened.read(one, (n - 1) * pageBytes) ? one : undefined);
      const freelist = Freelist.of({ pageCount, page });
      for (let first = 0; first < pageCount && !examination.hasFailed; first += partPages) {
        const part = memory.subarray(0, (pageCount - first) * pageBytes);
        opened.read(part, first * pageBytes);
        // The servers present free pages as zeros, and the file must compare equal to that.
        for (let at = 0; at < partPages; at++) freelist.blank(first + at + 1, part, at * pageBytes);
        yield part;
      }
      await sound;
      await refuseChanges();
    }
    return await work({ pageCount, pages, foreignIndexes, notes, sound });
  } finally {
    if (used !== thread || !examination.isOver) await used.end();
    file?.close();
  }
}

/** A worker thread that validates one file at a time. It starts on demand, also after `end`. */
export class ExaminationThread {
  #worker: Worker | undefined;

  get worker(): Worker {
    // Disable descriptor tracking, because the files that the worker opens must stay open after it
    // exits.
    this.#worker ??= new Worker(workerEntry, { trackUnmanagedFds: false });
    return this.#worker;
  }

  async end(): Promise<void> {
    await this.#worker?.terminate();
    this.#worker = undefined;
  }
}

/** The validation of one file on a worker thread. */
class Examination {
  readonly image: Promise<ExaminedImage>;
  readonly sound: Promise<readonly Violation[]>;
  hasFailed = false;
  /** Whether the thread is ready for another file. */
  isOver = false;

  constructor(worker: Worker, data: ExaminationData, askServer: SqliteFileOptions['askServer']) {
    worker.removeAllListeners('error').removeAllListeners('message').postMessage(data);
    this.sound = new Promise((resolve, reject) => {
      worker.on('error', reject).on('message', (message: FromExamination) => {
        this.isOver = message.type === 'sound' || message.type === 'refused';
        if (message.type === 'ask') {
          Promise.resolve(askServer?.()).then((features) => worker.postMessage(features), reject);
        } else if (message.type === 'sound') resolve(message.violations);
        else if (message.type === 'refused') {
          reject(message.isUsage ? new UsageError(message.message) : new Failure(message.message));
        }
      });
    });
    this.image = new Promise((resolve, reject) => {
      worker.on('message', (message: FromExamination) => {
        if (message.type === 'image') resolve(message.image);
      });
      this.sound.catch((error: unknown) => {
        this.hasFailed = true;
        reject(error);
      });
    });
  }
}

/**
 * Returns a regular file's path with symlinks resolved, because SQLite keeps the WAL and the
 * journal next to the real file.
 */
export async function regularFile(name: string): Promise<string> {
  try {
    if (name !== '-' && (await stat(name)).isFile()) return await realpath(name);
  } catch (error) {
    throw new UsageError(`${name} cannot be read: ${(error as Error).message.split(',')[0]}`);
  }
  throw new UsageError(
    `${name} is not a regular file: name an SQLite file, or add --table NAME for CSV or JSON`,
  );
}

/** Returns a function that throws a `Failure` if the database has been modified since this call. */
export async function changeDetector(path: string, name: string): Promise<() => Promise<void>> {
  const before = await stateOf(path);
  return async () => {
    if (isDeepStrictEqual(await stateOf(path), before)) return;
    throw new Failure(
      `${name} changed while it was being read: end the programs that write to it, and try again`,
    );
  };
}

/**
 * Returns a fingerprint for detecting changes to the database, its WAL or its journal. Empty files
 * are ignored, because a reader may create or remove an empty WAL.
 */
function stateOf(path: string): Promise<unknown[]> {
  return Promise.all(
    ['', '-wal', '-journal'].map(async (ending) => {
      const found = await stat(`${path}${ending}`, { bigint: true }).catch(() => undefined);
      return found?.size ? [found.ino, found.size, found.mtimeNs] : undefined;
    }),
  );
}
