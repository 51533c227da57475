import {
  closeSync,
  fsyncSync,
  ftruncateSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readSync,
  rmSync,
} from 'node:fs';
import { join } from 'node:path';
import { type Page, pageBytes } from '../protocol/commands.ts';
import { claimedPageCount, isDeletion } from '../vfs/page-one.ts';
import { type DatabaseDigest, digestOf } from './page-digests.ts';
import { PartsFile } from './parts-file.ts';
import { writeAll } from './whole-write.ts';

const chunkBytes = 256 * pageBytes;

/**
 * A database that is restored into a file, so that its size is not limited by memory. The file
 * grows and shrinks as transactions are applied.
 */
class DatabaseFile {
  readonly path: string;
  readonly #file: number;
  #pageCount = 0;
  /** The parts of a multi-part transaction that have been received so far. */
  #arriving: PartsFile | undefined;

  constructor(path: string) {
    this.path = path;
    this.#file = openSync(path, 'wx+', 0o600);
  }

  /** The number of pages, or 0 if the database was deleted. */
  get pageCount(): number {
    return this.#pageCount;
  }

  /** Applies the pages of a transaction. `Database.applyRemote` is the in-memory equivalent. */
  applyRemote(pages: readonly Page[]): void {
    const pageCount = isDeletion(pages) ? 0 : this.#pageCountAfter(pages);
    // Truncated pages must read as zeros if the database grows again.
    if (pageCount !== this.#pageCount) ftruncateSync(this.#file, pageCount * pageBytes);
    this.#pageCount = pageCount;
    const kept = pages.filter(({ number }) => number <= pageCount);
    // Write each run of consecutive pages with a single system call.
    for (let from = 0, to = 1; from < kept.length; to++) {
      const first = kept[from]?.number ?? 0;
      if (kept[to]?.number === first + to - from) continue;
      writeAll(
        this.#file,
        kept.slice(from, to).map(({ content }) => content),
        at(first),
      );
      from = to;
    }
  }

  /** Buffers one part of a transaction. The database is unchanged until `applyParts`. */
  applyPart(pages: readonly Page[]): void {
    this.#arriving ??= new PartsFile(`${this.path}-parts`);
    this.#arriving.add(pages);
  }

  /** Applies all buffered parts. Call this after the last one. */
  applyParts(): void {
    for (const pages of this.#arriving?.pages() ?? []) this.applyRemote(pages);
    this.dropParts();
  }

  /** Discards the buffered parts. */
  dropParts(): void {
    this.#arriving?.remove();
    this.#arriving = undefined;
  }

  /** Yields the file's contents in chunks of whole pages. */
  *chunks(): Generator<Buffer> {
    const size = this.#pageCount * pageBytes;
    for (let from = 0; from < size; from += chunkBytes) {
      const chunk = Buffer.alloc(Math.min(chunkBytes, size - from));
      readSync(this.#file, chunk, 0, chunk.length, from);
      yield chunk;
    }
  }

  /**
   * Turns the file into a standalone database that needs no WAL, and fsyncs it. Header bytes 18 and
   * 19 hold the journal mode, where 1 means rollback journal.
   */
  finish(): void {
    writeAll(this.#file, [Buffer.from([1, 1])], 18);
    fsyncSync(this.#file);
  }

  close(): void {
    this.dropParts();
    closeSync(this.#file);
  }

  #pageCountAfter(pages: readonly Page[]): number {
    const pageOne = pages.findLast(({ number }) => number === 1);
    const claimed = pageOne === undefined ? 0 : claimedPageCount(pageOne.content);
    if (claimed > 0) return claimed;
    return pages.reduce((highest, { number }) => Math.max(highest, number), this.#pageCount);
  }
}

/** A set of named databases, stored as files in one directory. */
export class DatabaseFiles {
  readonly #directory: string;
  readonly #files = new Map<string, DatabaseFile>();
  #created = 0;

  constructor(directory: string) {
    this.#directory = directory;
    mkdirSync(directory, { recursive: true, mode: 0o700 });
  }

  /** The databases that have not been deleted, keyed by name (decoded as Latin-1). */
  get existing(): Map<string, DatabaseFile> {
    return new Map([...this.#files].filter(([, { pageCount }]) => pageCount > 0));
  }

  /** Returns the database with this name, creating it if necessary. */
  open(name: string): DatabaseFile {
    const known = this.#files.get(name);
    if (known !== undefined) return known;
    // Number the files, because database names may contain characters that are invalid in file
    // names.
    const file = new DatabaseFile(join(this.#directory, String(++this.#created)));
    this.#files.set(name, file);
    return file;
  }

  /** Reads all databases back from their files and returns their digests. */
  async digests(): Promise<DatabaseDigest[]> {
    const digests: DatabaseDigest[] = [];
    for (const [name, file] of this.existing) {
      digests.push(await digestOf(name, file.pageCount, file.chunks()));
    }
    return digests;
  }

  close(): void {
    for (const file of this.#files.values()) file.close();
  }
}

/**
 * Calls `use` with a temporary directory for databases, which is deleted when `use` settles or the
 * process exits.
 * @param prefix the path prefix of the directory
 */
export async function withDatabaseFiles<T>(
  prefix: string,
  use: (files: DatabaseFiles) => Promise<T>,
): Promise<T> {
  const directory = mkdtempSync(prefix);
  const remove = (): void => rmSync(directory, { recursive: true, force: true });
  process.once('exit', remove);
  const files = new DatabaseFiles(directory);
  try {
    return await use(files);
  } finally {
    files.close();
    remove();
    process.off('exit', remove);
  }
}

function at(page: number): number {
  return (page - 1) * pageBytes;
}
