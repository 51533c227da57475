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

/** A database in a file that grows and shrinks with each transaction. Memory does not limit its size. */
class DatabaseFile {
  readonly path: string;
  readonly #file: number;
  #pageCount = 0;
  /** A transaction that is not complete. */
  #arriving: PartsFile | undefined;

  constructor(path: string) {
    this.path = path;
    this.#file = openSync(path, 'wx+', 0o600);
  }

  /** 0: the database was deleted. */
  get pageCount(): number {
    return this.#pageCount;
  }

  /** Applies the pages of a transaction. See `Database.applyRemote`, which does the same in memory. */
  applyRemote(pages: readonly Page[]): void {
    const pageCount = isDeletion(pages) ? 0 : this.#pageCountAfter(pages);
    // Pages that are cut off here are empty when the database grows again.
    if (pageCount !== this.#pageCount) ftruncateSync(this.#file, pageCount * pageBytes);
    this.#pageCount = pageCount;
    const kept = pages.filter(({ number }) => number <= pageCount);
    // Pages that follow each other in the file are written with one call.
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

  /** Takes a part of a transaction. Nothing changes before `applyParts`. */
  applyPart(pages: readonly Page[]): void {
    this.#arriving ??= new PartsFile(`${this.path}-parts`);
    this.#arriving.add(pages);
  }

  /** The last part of the transaction is here: applies them all. */
  applyParts(): void {
    for (const pages of this.#arriving?.pages() ?? []) this.applyRemote(pages);
    this.dropParts();
  }

  /** Forgets the parts. */
  dropParts(): void {
    this.#arriving?.remove();
    this.#arriving = undefined;
  }

  /** The content, in parts of whole pages. */
  *chunks(): Generator<Buffer> {
    const size = this.#pageCount * pageBytes;
    for (let from = 0; from < size; from += chunkBytes) {
      const chunk = Buffer.alloc(Math.min(chunkBytes, size - from));
      readSync(this.#file, chunk, 0, chunk.length, from);
      yield chunk;
    }
  }

  /**
   * Makes the file complete: it is on the disk, and needs no write-ahead log beside it. Bytes 18 and 19 of a database tell its journal
   * mode: 1 is a rollback journal.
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

/** Databases in the files of one directory, by name. */
export class DatabaseFiles {
  readonly #directory: string;
  readonly #files = new Map<string, DatabaseFile>();
  #created = 0;

  constructor(directory: string) {
    this.#directory = directory;
    mkdirSync(directory, { recursive: true, mode: 0o700 });
  }

  /** The databases that exist, by name. Names have one character for each byte. */
  get existing(): Map<string, DatabaseFile> {
    return new Map([...this.#files].filter(([, { pageCount }]) => pageCount > 0));
  }

  /** The database with this name. Creates it if it does not exist. */
  open(name: string): DatabaseFile {
    const known = this.#files.get(name);
    if (known !== undefined) return known;
    // Names of databases may hold characters that names of files must not.
    const file = new DatabaseFile(join(this.#directory, String(++this.#created)));
    this.#files.set(name, file);
    return file;
  }

  /** Reads all databases back from their files. */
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

/** Lends files for databases until `use` has resolved, or the process ends. @param prefix the beginning of the path of their directory */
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
