import { type FileHandle, open, readFile, stat } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';
import type { LoadedFile } from '../admin/load.ts';
import { Failure, UsageError } from '../base/errors.ts';
import { pageBytes } from '../protocol/commands.ts';
import { sqliteMagic } from '../server/offline/whole-file.ts';
import { readWriteAheadLog, type WrittenAhead } from './write-ahead-log.ts';

/** How much is read at a time. */
const PART_PAGES = 256;
const PART_BYTES = PART_PAGES * pageBytes;
/** The header of a database tells the size of the pages, and how texts are encoded. */
const HEADER_BYTES = 100;
const ENCODING_AT = 56;

/**
 * An SQLite file as a server takes it. Files with an unfinished transaction, or whose pages have another size, are copied into the memory,
 * where SQLite puts them in order. The file itself stays as it is.
 * @throws UsageError when there is no such file, or it is no database
 */
export async function readSqliteFile(path: string): Promise<LoadedFile> {
  const before = await stateOf(path);
  const header = await headerOf(path);
  if (header.toString('latin1', 0, 16) !== sqliteMagic) {
    throw new UsageError(
      `${path} is not an SQLite database: for a file with SQL use \`dqlited sql\``,
    );
  }
  if (header.readUInt32BE(ENCODING_AT) > 1) {
    throw new UsageError(
      `${path} has its texts in UTF-16: load it as SQL, with \`sqlite3 ${path} .dump | dqlited sql NAME\``,
    );
  }
  const [database, , journal] = before;
  const sizeBytes = database?.sizeBytes ?? 0;
  const hasJournal = (journal?.sizeBytes ?? 0) > 0;
  if (header.readUInt16BE(16) === pageBytes && !hasJournal && sizeBytes % pageBytes === 0) {
    const log = await logOf(path);
    const pageCount = log?.pageCount ?? sizeBytes / pageBytes;
    return { pageCount, pages: () => pagesOnDisk(path, pageCount, log, before) };
  }
  const image = await rebuilt(path);
  return { pageCount: image.length / pageBytes, pages: () => partsOf(image) };
}

/** The pages that are still in the write-ahead log. Undefined: there are none. */
async function logOf(path: string): Promise<WrittenAhead | undefined> {
  const file = await openIfExists(`${path}-wal`);
  try {
    return file && (await readWriteAheadLog(file));
  } finally {
    await file?.close();
  }
}

async function* pagesOnDisk(
  path: string,
  pageCount: number,
  log: WrittenAhead | undefined,
  before: readonly FileState[],
): AsyncGenerator<Buffer> {
  const database = await open(path);
  const written = log && (await open(`${path}-wal`));
  try {
    for (let first = 1; first <= pageCount; first += PART_PAGES) {
      const part = Buffer.alloc(Math.min(PART_PAGES, pageCount - first + 1) * pageBytes);
      await database.read(part, 0, part.length, (first - 1) * pageBytes);
      for (let at = 0; written && at < part.length; at += pageBytes) {
        const offset = log?.offsets.get(first + at / pageBytes);
        if (offset !== undefined) await written.read(part, at, pageBytes, offset);
      }
      // The server replaces the database when it has the last part.
      if (first + PART_PAGES > pageCount) await refuseChanges(path, before);
      yield part;
    }
  } finally {
    await database.close();
    await written?.close();
  }
}

async function refuseChanges(path: string, before: readonly FileState[]): Promise<void> {
  if (isDeepStrictEqual(await stateOf(path), before)) return;
  throw new Failure(
    `${path} was changed meanwhile: end the programs that write to it, and try again`,
  );
}

function* partsOf(image: Uint8Array): Generator<Uint8Array> {
  for (let at = 0; at < image.length; at += PART_BYTES) yield image.subarray(at, at + PART_BYTES);
}

interface FileState {
  readonly sizeBytes: number;
  readonly changedMs: number;
}

/** The database, its write-ahead log, and its journal. */
function stateOf(path: string): Promise<FileState[]> {
  return Promise.all(
    filesOf(path).map(async (file) => {
      const found = await stat(file).catch(() => undefined);
      return { sizeBytes: found?.size ?? 0, changedMs: found?.mtimeMs ?? 0 };
    }),
  );
}

/** Undefined: there is no such file. */
async function openIfExists(path: string): Promise<FileHandle | undefined> {
  try {
    return await open(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw new UsageError(`${path} cannot be read: ${(error as Error).message.split(',')[0]}`);
  }
}

function filesOf(path: string): string[] {
  return ['', '-wal', '-journal'].map((end) => `${path}${end}`);
}

async function headerOf(path: string): Promise<Buffer> {
  try {
    const file = await open(path);
    try {
      const header = Buffer.alloc(HEADER_BYTES);
      await file.read(header, 0, HEADER_BYTES, 0);
      return header;
    } finally {
      await file.close();
    }
  } catch (error) {
    throw new UsageError(`${path} cannot be read: ${(error as Error).message.split(',')[0]}`);
  }
}

/** Empty if there is no such file. */
async function contentOf(path: string): Promise<Buffer> {
  const file = await openIfExists(path);
  try {
    return file === undefined ? Buffer.alloc(0) : await readFile(file);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_FS_FILE_TOO_LARGE') throw error;
    throw new Failure(
      `${path} is too large for the memory, and its pages have not ${pageBytes} bytes: load the file that \`sqlite3 ${path} "PRAGMA page_size=${pageBytes}; VACUUM INTO 'copy.db'"\` makes`,
    );
  } finally {
    await file?.close();
  }
}

/** SQLite takes what is in the logs into the database, and gives it pages of the right size. */
async function rebuilt(path: string): Promise<Uint8Array> {
  const { default: load } = await import('@sqlite.org/sqlite-wasm');
  const { capi, oo1 } = await load();
  const name = '/imported';
  for (const [i, file] of filesOf(path).entries()) {
    const bytes = await contentOf(file);
    if (bytes.length === 0) continue;
    const copy = new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
    capi.sqlite3_js_posix_create_file(filesOf(name)[i] ?? name, copy);
  }
  try {
    const database = new oo1.DB(name, 'w');
    // Without other connections, a write-ahead log needs no shared memory.
    database.exec('PRAGMA locking_mode=EXCLUSIVE; PRAGMA journal_mode=DELETE');
    database.exec(`PRAGMA page_size=${pageBytes}; VACUUM`);
    const image = capi.sqlite3_js_db_export(database);
    database.close();
    return image;
  } catch (error) {
    throw new Failure(`SQLite cannot read ${path}: ${(error as Error).message}`);
  }
}
