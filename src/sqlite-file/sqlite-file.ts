import { realpath, stat } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';
import { Worker } from 'node:worker_threads';
import { untilAborted } from '../../packages/client/src/deadline.ts';
import type { LoadedFile } from '../admin/load.ts';
import { Failure, UsageError } from '../base/errors.ts';
import { pageBytes } from '../protocol/commands.ts';
import type { ExaminationData, ExaminedImage, FromExamination } from './messages.ts';
import { describeMissing } from './missing-features.ts';
import { OverlayFile } from './overlay-file.ts';

/** The compiled file runs the compiled thread, the source runs the source. */
const ENTRY = new URL(
  import.meta.url.endsWith('.ts') ? './examination-worker.ts' : './examination-worker.js',
  import.meta.url,
);

/** How much is read at a time. */
const PART_PAGES = 256;

/** How a file is examined. */
export type SqliteFileOptions = Pick<ExaminationData, 'force' | 'isQuick'> & {
  /** What messages call the file, instead of its path. */
  readonly name?: string;
  readonly signal: AbortSignal | undefined;
};

/** An SQLite file as a server takes it. `pages` throws when the file is damaged or has changed: at the latest behind the last page. */
export interface SqliteFile extends LoadedFile {
  /** What the user should know once the file is the content of `database`. */
  warnings(database: string): string[];
  /** Resolves when SQLite's check has passed. */
  readonly sound: Promise<void>;
}

/**
 * Calls `work` with a file as SQLite would open it: behind links, with its write-ahead log, without the transaction of a hot journal. The file
 * itself stays as it is. SQLite checks it on a thread meanwhile.
 * @throws UsageError when there is no such file, or it is no database; Failure when it is damaged
 */
export async function withSqliteFile<T>(
  given: string,
  { force, isQuick, name = given, signal }: SqliteFileOptions,
  work: (file: SqliteFile) => Promise<T>,
): Promise<T> {
  const path = await regularFile(given);
  const before = await stateOf(path);
  const refuseChanges = async (): Promise<void> => {
    if (isDeepStrictEqual(await stateOf(path), before)) return;
    throw new Failure(
      `${name} was changed meanwhile: end the programs that write to it, and try again`,
    );
  };
  // A file that changes looks damaged.
  const explained = <R>(result: Promise<R>): Promise<R> =>
    untilAborted(result, signal).catch(async (error: unknown) => {
      await refuseChanges();
      throw error;
    });
  const examination = new Examination({ path, name, force, isQuick });
  let file: OverlayFile | undefined;
  try {
    const { conversions, missing, overlay, pageCount } = await explained(examination.image);
    const opened = new OverlayFile(overlay);
    file = opened;
    const sound = explained(examination.sound);
    sound.catch(() => {});
    async function* pages(): AsyncGenerator<Buffer> {
      for (let first = 0; first < pageCount && !examination.hasFailed; first += PART_PAGES) {
        const part = Buffer.allocUnsafe(Math.min(PART_PAGES, pageCount - first) * pageBytes);
        opened.read(part, first * pageBytes);
        yield part;
      }
      await sound;
      await refuseChanges();
    }
    const warnings = (database: string): string[] => [
      ...conversions,
      ...(missing.length === 0
        ? []
        : [
            `${database} needs ${describeMissing(missing)}, which dqlited lacks: statements that use this fail until you drop it`,
          ]),
    ];
    return await work({ pageCount, pages, warnings, sound });
  } finally {
    await examination.end();
    file?.close();
  }
}

/** The thread that examines a file. */
class Examination {
  readonly image: Promise<ExaminedImage>;
  readonly sound: Promise<void>;
  hasFailed = false;
  readonly #worker: Worker;

  constructor(workerData: ExaminationData) {
    // The descriptors of the image stay open when the thread ends.
    const worker = new Worker(ENTRY, { workerData, trackUnmanagedFds: false });
    this.#worker = worker;
    this.sound = new Promise((resolve, reject) => {
      worker.on('error', reject).on('message', (message: FromExamination) => {
        if (message.type === 'sound') resolve();
        if (message.type !== 'refused') return;
        reject(message.isUsage ? new UsageError(message.message) : new Failure(message.message));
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

  async end(): Promise<void> {
    await this.#worker.terminate();
  }
}

/** The path behind all links: SQLite keeps the log and the journal beside the real file. */
async function regularFile(name: string): Promise<string> {
  try {
    if (name !== '-' && (await stat(name)).isFile()) return await realpath(name);
  } catch (error) {
    throw new UsageError(`${name} cannot be read: ${(error as Error).message.split(',')[0]}`);
  }
  throw new UsageError(
    `${name} is no regular file: name an SQLite file, or add --table NAME for CSV or JSON`,
  );
}

/** Tells when the database, its write-ahead log or its journal have changed. A reader may make or remove an empty log. */
function stateOf(path: string): Promise<unknown[]> {
  return Promise.all(
    ['', '-wal', '-journal'].map(async (ending) => {
      const found = await stat(`${path}${ending}`, { bigint: true }).catch(() => undefined);
      return found?.size ? [found.ino, found.size, found.mtimeNs] : undefined;
    }),
  );
}
