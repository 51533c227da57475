import {
  closeSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readSync,
  rmSync,
  truncateSync,
} from 'node:fs';
import { join } from 'node:path';
import { type DeltaGroup, type Page, pageBytes } from '../../protocol/commands.ts';
import { DeltaArena } from '../../protocol/delta-arena.ts';
import { type Checksum, expandDelta } from '../../protocol/page-delta.ts';
import { loadNativeAddon } from '../../runtime/native/addon.ts';
import { writeAll } from '../../runtime/process/write-all.ts';
import { fastestCrc } from '../../storage/disk/fastest-crc.ts';
import { claimedPageCount, isDeletion } from '../../vfs/page-one.ts';
import { type DatabaseDigest, digestOf } from '../format/page-digests.ts';
import { DirtyPages, type PageSink } from './dirty-pages.ts';
import { blankFreePages, finishFile } from './finish-file.ts';
import { PartsFile } from './parts-file.ts';
import { type ReplayedDatabase, stores } from './replay.ts';
import type { RestoreSpace } from './restore-space.ts';

const chunkBytes = 256 * pageBytes;
/** A restore may run beside a server, so its cache takes only a small share of the memory. */
const cacheShare = 1 / 16;
/** A restore must take less than 250 MB in all. */
const maxCacheBytes = 16 * 1024 ** 2;
/** Receives each page that a delta is based on. */
const base = Buffer.alloc(pageBytes);

/**
 * A database that is restored into a file, so that its size is not limited by memory. The file
 * grows and shrinks as transactions are applied. It is open only while it is read or written, so
 * the number of databases is not limited by file descriptors.
 */
export class DatabaseFile {
  readonly path: string;
  /** Called with the pages and the new size of a transaction, while the old pages are intact. */
  beforeChange: ((pages: readonly Page[], pageCount: number) => void) | undefined;
  readonly #beforeResize: (addedPages: number) => void;
  readonly #checksum: Checksum;
  /** Holds the pages of the delta that is being applied. */
  readonly #arena: DeltaArena;
  readonly #dirty: DirtyPages;
  readonly #sink: PageSink = { write: (pages) => this.#write(pages) };
  #pageCount = 0;
  /** The descriptor, between `keepOpen` and `close`. */
  #file: number | undefined;
  /**
   * The incomplete multi-part transaction. Pages beyond the end of the database are written in
   * place, up to `pageCount`, because truncation undoes that. The others wait in `held`.
   */
  #arriving: { readonly held: PartsFile; pageCount: number } | undefined;

  constructor(
    path: string,
    checksum: Checksum,
    arena: DeltaArena,
    dirty: DirtyPages,
    beforeResize: (addedPages: number) => void,
  ) {
    this.path = path;
    this.#checksum = checksum;
    this.#arena = arena;
    this.#dirty = dirty;
    this.#beforeResize = beforeResize;
    closeSync(openSync(path, 'wx', 0o600));
  }

  /** The number of pages, or 0 if the database was deleted. */
  get pageCount(): number {
    return this.#pageCount;
  }

  /** Keeps the file open until `close`. */
  keepOpen(): void {
    this.#file ??= openSync(this.path, 'r+');
  }

  close(): void {
    const file = this.#file;
    this.#file = undefined;
    if (file !== undefined) closeSync(file);
  }

  /** Applies the pages of a transaction. `Database.applyRemote` is the in-memory equivalent. */
  applyRemote(pages: readonly Page[]): void {
    const kept = this.#resizeFor(pages);
    for (const { number } of pages) this.#dirty.discard(this.#sink, number);
    this.#write(kept);
  }

  /** Gives the file its size after a transaction, and returns the pages that lie within it. */
  #resizeFor(pages: readonly Page[]): readonly Page[] {
    const pageCount = isDeletion(pages) ? 0 : this.#pageCountAfter(pages);
    this.beforeChange?.(pages, pageCount);
    if (pageCount < this.#pageCount) this.#dirty.flush();
    if (pageCount !== this.#pageCount) {
      this.#beforeResize(pageCount - this.#pageCount);
      // Truncated pages must read as zeros if the database grows again.
      truncateSync(this.path, pageCount * pageBytes);
      this.#pageCount = pageCount;
    }
    return pages.filter(({ number }) => number <= pageCount);
  }

  /**
   * Applies a transaction that is compressed against the file's pages.
   * @throws WireError if it does not match them. The file is then unchanged
   */
  applyDelta(groups: readonly DeltaGroup[]): void {
    this.#arena.reset();
    const pages = this.#whileOpen((file) => {
      const baseOf = (number: number): Uint8Array | undefined =>
        this.#dirty.get(this.#sink, number) ??
        (readSync(file, base, 0, pageBytes, at(number)) === pageBytes ? base : undefined);
      return expandDelta(groups, baseOf, this.#checksum, this.#arena);
    });
    const end = this.#pageCount;
    const kept = this.#resizeFor(pages);
    for (const page of kept) if (page.number <= end) this.#dirty.set(this.#sink, page);
    // New pages are written at once, because the check for disk space counts them as allocated.
    if (this.#pageCount > end) this.#write(kept.filter(({ number }) => number > end));
  }

  /** Stores one part of a transaction. The database is unchanged until `applyParts`. */
  applyPart(pages: readonly Page[]): void {
    this.#arriving ??= { held: new PartsFile(`${this.path}-parts`), pageCount: this.#pageCount };
    // Page 1 always waits, because applying it sets the size of the database.
    const end = Math.max(1, this.#pageCount);
    const pageCount = highestPage(pages, this.#arriving.pageCount);
    this.#beforeResize(pageCount - this.#arriving.pageCount);
    this.#arriving.pageCount = pageCount;
    this.#arriving.held.add(pages.filter(({ number }) => number <= end));
    this.#write(pages.filter(({ number }) => number > end));
  }

  /** Applies all stored parts. Call this after the last one. */
  applyParts(): void {
    if (this.#arriving === undefined) return;
    const { held, pageCount } = this.#arriving;
    this.#arriving = undefined;
    this.#pageCount = pageCount;
    try {
      for (const pages of held.pages()) this.applyRemote(pages);
    } finally {
      held.remove();
    }
  }

  /** Discards the stored parts. */
  dropParts(): void {
    if (this.#arriving === undefined) return;
    this.#beforeResize(this.#pageCount - this.#arriving.pageCount);
    this.#arriving.held.remove();
    this.#arriving = undefined;
    truncateSync(this.path, this.#pageCount * pageBytes);
  }

  /** Copies a page into `target`, starting at `offset`. */
  copyPage(number: number, target: Uint8Array, offset: number): void {
    const dirty = this.#dirty.get(this.#sink, number);
    if (dirty !== undefined) target.set(dirty, offset);
    else this.#whileOpen((file) => readSync(file, target, offset, pageBytes, at(number)));
  }

  /** Yields the file's contents in chunks of whole pages. */
  *chunks(): Generator<Buffer> {
    const size = this.#pageCount * pageBytes;
    for (let from = 0; from < size; from += chunkBytes) {
      const chunk = Buffer.alloc(Math.min(chunkBytes, size - from));
      this.#whileOpen((file) => readSync(file, chunk, 0, chunk.length, from));
      yield chunk;
    }
  }

  /** Makes the file a standalone database that holds no deleted values. */
  finish(): void {
    this.dropParts();
    this.#whileOpen((file) => {
      blankFreePages(file, this.#pageCount);
      finishFile(file);
    });
  }

  /** Deletes the file, to free its space once it has been copied. */
  remove(): void {
    this.dropParts();
    this.#dirty.discardAll(this.#sink);
    rmSync(this.path);
  }

  /** Writes each run of consecutive pages with a single system call. */
  #write(pages: readonly Page[]): void {
    this.#whileOpen((file) => {
      for (let from = 0, to = 1; from < pages.length; to++) {
        const first = pages[from]?.number ?? 0;
        if (pages[to]?.number === first + to - from) continue;
        const run = pages.slice(from, to).map(({ content }) => content);
        writeAll(file, run, at(first));
        from = to;
      }
    });
  }

  #whileOpen<T>(use: (file: number) => T): T {
    if (this.#file !== undefined) return use(this.#file);
    const file = openSync(this.path, 'r+');
    try {
      return use(file);
    } finally {
      closeSync(file);
    }
  }

  #pageCountAfter(pages: readonly Page[]): number {
    const pageOne = pages.findLast(({ number }) => number === 1);
    const claimed = pageOne === undefined ? 0 : claimedPageCount(pageOne.content);
    return claimed > 0 ? claimed : highestPage(pages, this.#pageCount);
  }
}

/** A database that is not being restored. Only its existence is tracked. */
class SkippedDatabase implements ReplayedDatabase {
  exists = false;

  applyRemote(pages: readonly Page[]): void {
    this.exists = !isDeletion(pages);
  }

  applyParts(): void {
    this.exists = true;
  }

  applyDelta(): void {}

  applyPart(): void {}

  dropParts(): void {}
}

/** Returns the `cacheBytes` for a machine or container with this much memory. */
export function cacheBytesWithin(memoryBytes: number): number {
  return Math.min(maxCacheBytes, cacheShare * memoryBytes);
}

export interface DatabaseFilesOptions {
  /** See `Databases.only`. */
  readonly only?: string | undefined;
  /** See `Databases.also`. */
  readonly also?: ReadonlySet<string> | undefined;
  /** Consulted before any file grows. */
  readonly space?: RestoreSpace;
  /** The memory for changed pages that are not written yet. */
  readonly cacheBytes?: number;
}

/** A set of named databases, stored as files in one directory. */
export class DatabaseFiles {
  readonly only: string | undefined;
  readonly also: ReadonlySet<string> | undefined;
  readonly space: RestoreSpace | undefined;
  readonly #directory: string;
  readonly #files = new Map<string, DatabaseFile>();
  readonly #skipped = new Map<string, SkippedDatabase>();
  readonly #checksum = fastestCrc(loadNativeAddon().addon);
  readonly #arena = new DeltaArena();
  readonly #dirty: DirtyPages;
  #usedBytes = 0;
  /** Set during `batch`, which keeps only the most recently used file open. */
  #batch: { file?: DatabaseFile } | undefined;

  constructor(directory: string, { also, cacheBytes, only, space }: DatabaseFilesOptions = {}) {
    this.only = only;
    this.also = also;
    this.space = space;
    this.#directory = directory;
    this.#dirty = new DirtyPages(cacheBytes ?? maxCacheBytes);
    mkdirSync(directory, { recursive: true, mode: 0o700 });
  }

  /**
   * The databases that have not been deleted, keyed by name (decoded as Latin-1). Readers have no
   * other way to reach a file, so this is where the cache is flushed.
   */
  get existing(): Map<string, DatabaseFile> {
    this.#dirty.flush();
    return new Map([...this.#files].filter(([, { pageCount }]) => pageCount > 0));
  }

  /** The names of the existing databases that `only` excludes. */
  get skipped(): string[] {
    return [...this.#skipped].filter(([, { exists }]) => exists).map(([name]) => name);
  }

  /** Returns the database with this name, creating it if necessary. */
  open(name: string): ReplayedDatabase {
    const database = this.#obtain(name);
    const batch = this.#batch;
    if (batch !== undefined && database instanceof DatabaseFile && database !== batch.file) {
      batch.file?.close();
      batch.file = database;
      database.keepOpen();
    }
    return database;
  }

  /** See `Databases.skip`. */
  skip(name: string, exists: boolean): void {
    const database = this.#obtain(name);
    if (database instanceof SkippedDatabase) database.exists = exists;
  }

  /** See `Databases.batch`. */
  batch(apply: () => void): void {
    const batch: { file?: DatabaseFile } = {};
    this.#batch = batch;
    try {
      apply();
    } finally {
      this.#batch = undefined;
      batch.file?.close();
    }
  }

  #obtain(name: string): ReplayedDatabase {
    const known = this.#files.get(name) ?? this.#skipped.get(name);
    if (known !== undefined) return known;
    if (!stores(this, name)) {
      const skipped = new SkippedDatabase();
      this.#skipped.set(name, skipped);
      return skipped;
    }
    // Number the files, because database names may contain characters that are invalid in file
    // names.
    const path = join(this.#directory, String(this.#files.size + 1));
    const file = new DatabaseFile(path, this.#checksum, this.#arena, this.#dirty, (addedPages) => {
      const totalBytes = this.#usedBytes + addedPages * pageBytes;
      if (addedPages > 0) this.space?.require(totalBytes, this.#usedBytes);
      this.#usedBytes = totalBytes;
    });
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

  /** Deletes all databases. */
  clear(): void {
    for (const file of this.#files.values()) file.remove();
    this.#files.clear();
    this.#skipped.clear();
    this.#usedBytes = 0;
  }

  /** Discards incomplete transactions. */
  close(): void {
    for (const file of this.#files.values()) file.dropParts();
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
  options: DatabaseFilesOptions = {},
): Promise<T> {
  const directory = mkdtempSync(prefix);
  const remove = (): void => rmSync(directory, { recursive: true, force: true });
  process.once('exit', remove);
  const files = new DatabaseFiles(directory, options);
  try {
    return await use(files);
  } finally {
    files.close();
    remove();
    process.off('exit', remove);
  }
}

function highestPage(pages: readonly Page[], atLeast: number): number {
  return pages.reduce((highest, { number }) => Math.max(highest, number), atLeast);
}

function at(page: number): number {
  return (page - 1) * pageBytes;
}
