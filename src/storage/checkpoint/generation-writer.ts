import { assert } from '../../base/assert.ts';
import type { SnapshotMeta } from '../../raft/types.ts';
import type { WritableFile } from '../disk/disk.ts';
import type { Blocks } from './blocks.ts';
import {
  checkpointBlockBytes,
  encodeDirectory,
  type RootRecord,
  type TableEntries,
  tablePages,
  tablesFor,
} from './format.ts';
import {
  blocksOf,
  fullEntriesOf,
  type Generation,
  pagesOf,
  type StoredDatabase,
  type Table,
  trimmed,
} from './generation.ts';

/** The changes to a database since the last checkpoint. */
export interface DatabaseChange {
  readonly name: string;
  readonly pageCount: number;
  /**
   * Whether the database was created or recreated since the last checkpoint, in which case
   * `changed` contains all of its pages.
   */
  readonly isNew: boolean;
  /**
   * The changed pages, each listed once. They come in batches, because awaiting a page costs more
   * than copying it. The content is undefined for a page that was never written.
   */
  readonly changed: AsyncIterable<readonly ChangedPage[]> | Iterable<readonly ChangedPage[]>;
  /** The databases before this one that stay as they are in the last checkpoint. */
  readonly unchanged?: readonly string[];
}

export interface ChangedPage {
  readonly number: number;
  readonly content: Uint8Array | undefined;
  /** The checksum that the page already has, if any. */
  readonly checksum?: number | undefined;
}

/** The limits on the writes in flight. Contiguous blocks are coalesced into one write. */
export const maxBytesInFlight = 1024 * 1024;
export const maxWritesInFlight = 32;

/**
 * Writes one new checkpoint (a generation) into a checkpoint file. It only writes to free blocks,
 * so the previous checkpoint stays intact.
 */
export class GenerationWriter {
  /** The blocks allocated for the new checkpoint. The caller must free them if writing it fails. */
  readonly taken: number[] = [];
  /** The blocks that the previous checkpoint uses and the new one does not. */
  readonly replaced: number[] = [];
  /** Set if the failure came from reading the changes, not from the disk. */
  sourceFailed = false;
  readonly #file: WritableFile;
  readonly #blocks: Blocks;
  readonly #checksum: (bytes: Uint8Array) => number;
  /** Holds the writes in flight, followed by the current run at `#runStart`. */
  readonly #buffer: Buffer;
  #runStart = 0;
  #runBlock = 0;
  #runBytes = 0;
  /** The writes in flight. These promises never reject; errors are stored in `#failure`. */
  #inFlight: Promise<void>[] = [];
  #failure: { readonly error: unknown } | undefined;

  constructor(
    file: WritableFile,
    blocks: Blocks,
    checksum: (bytes: Uint8Array) => number,
    bytesInFlight = maxBytesInFlight,
  ) {
    this.#buffer = Buffer.allocUnsafeSlow(bytesInFlight);
    this.#file = file;
    this.#blocks = blocks;
    this.#checksum = checksum;
  }

  /**
   * Writes a new checkpoint by applying `changes` to the checkpoint `before`. Databases missing
   * from `changes` are left out of it. The result is only durable once the file has been synced. No
   * writes are in flight once the promise settles.
   */
  async write(
    before: Generation,
    number: number,
    meta: SnapshotMeta,
    changes: Iterable<DatabaseChange> | AsyncIterable<DatabaseChange>,
  ): Promise<{ readonly generation: Generation; readonly root: RootRecord }> {
    try {
      return await this.#write(before, number, meta, changes);
    } finally {
      await this.#settled();
    }
  }

  async #write(
    before: Generation,
    number: number,
    meta: SnapshotMeta,
    changes: Iterable<DatabaseChange> | AsyncIterable<DatabaseChange>,
  ): Promise<{ readonly generation: Generation; readonly root: RootRecord }> {
    const databases = new Map<string, StoredDatabase>();
    for await (const change of this.#watched(changes)) {
      for (const name of change.unchanged ?? []) {
        const kept = before.databases.get(name);
        assert(kept !== undefined, 'an unchanged database is in the last checkpoint');
        databases.set(kept.name, kept);
      }
      const old = before.databases.get(change.name);
      databases.set(change.name, await this.#database(change.isNew ? undefined : old, change));
      if (old !== undefined && change.isNew) this.#replaceAll(old);
    }
    for (const [name, old] of before.databases) {
      if (!databases.has(name)) this.#replaceAll(old);
    }
    this.replaced.push(...before.directoryBlocks);
    const bytes = encodeDirectory({ meta, databases: [...databases.values()] });
    const directoryBlocks = await this.#writeRow(bytes);
    const directory = { block: directoryBlocks[0] ?? 0, checksum: this.#checksum(bytes) };
    return {
      generation: { number, meta, databases, directoryBlocks },
      root: { generation: number, directory, directoryBytes: bytes.length },
    };
  }

  async #database(
    before: StoredDatabase | undefined,
    { name, pageCount, changed }: DatabaseChange,
  ): Promise<StoredDatabase> {
    const old = before?.tables ?? [];
    const drafts = new Map<number, TableEntries>();
    const draft = (table: number): TableEntries => {
      const entries = drafts.get(table) ?? fullEntriesOf(old[table]);
      drafts.set(table, entries);
      return entries;
    };
    for await (const pages of this.#watched(changed)) {
      for (const { number, content, checksum } of pages) {
        assert(number >= 1 && number <= pageCount, 'a changed page lies within its database');
        const entries = draft(Math.floor((number - 1) / tablePages));
        const at = 2 * ((number - 1) % tablePages);
        this.#replace(entries[at]);
        entries[at] = content === undefined ? 0 : this.#put(content);
        entries[at + 1] = content === undefined ? 0 : checksum || this.#checksum(content);
        if (this.#isBufferFull()) await this.#settled();
      }
    }
    const count = tablesFor(pageCount);
    if (pageCount < (before?.pageCount ?? 0)) this.#shorten(pageCount, old, draft);
    const tables: Table[] = [];
    for (let table = 0; table < count; table++) {
      const kept = old[table];
      if (kept !== undefined && !drafts.has(table)) tables.push(kept);
      else {
        this.#replace(kept?.block);
        tables.push(this.#table(draft(table)));
        if (this.#isBufferFull()) await this.#settled();
      }
    }
    // The copy has none of the spare capacity that `push` leaves.
    return { name, pageCount, tables: tables.slice() };
  }

  async *#watched<Change>(
    changes: Iterable<Change> | AsyncIterable<Change>,
  ): AsyncGenerator<Change> {
    this.sourceFailed = true;
    for await (const change of changes) {
      this.sourceFailed = false;
      yield change;
      this.sourceFailed = true;
    }
    this.sourceFailed = false;
  }

  /** Drops the pages beyond the database's new end. */
  #shorten(pageCount: number, old: readonly Table[], draft: (table: number) => TableEntries): void {
    const count = tablesFor(pageCount);
    for (const { block, entries } of old.slice(count))
      this.replaced.push(block, ...pagesOf(entries));
    const within = pageCount % tablePages;
    if (within === 0) return;
    const last = draft(count - 1);
    this.replaced.push(...pagesOf(last.subarray(2 * within)));
    last.fill(0, 2 * within);
  }

  #table(entries: TableEntries): Table {
    // The entries are written in native byte order. That assumes a little-endian machine, as
    // running SQLite in WebAssembly already does.
    const bytes = new Uint8Array(entries.buffer, entries.byteOffset, entries.byteLength);
    return trimmed({ entries, checksum: this.#checksum(bytes), block: this.#put(bytes) });
  }

  #replaceAll(database: StoredDatabase): void {
    for (const block of blocksOf(database)) this.replaced.push(block);
  }

  #replace(block: number | undefined): void {
    if (block !== undefined && block !== 0) this.replaced.push(block);
  }

  /** Allocates a free block, writes `content` to it, and returns its number. */
  #put(content: Uint8Array): number {
    const block = this.#blocks.take(this.replaced.length);
    this.taken.push(block);
    this.#append(block, content);
    return block;
  }

  async #writeRow(bytes: Buffer): Promise<number[]> {
    const count = Math.ceil(bytes.length / checkpointBlockBytes);
    const first = this.#blocks.takeRow(count, this.replaced.length);
    const row = Array.from({ length: count }, (_, i) => first + i);
    for (const block of row) this.taken.push(block);
    for (const [i, block] of row.entries()) {
      const content = Buffer.alloc(checkpointBlockBytes);
      bytes.copy(content, 0, i * checkpointBlockBytes);
      this.#append(block, content);
      if (this.#isBufferFull()) await this.#settled();
    }
    return row;
  }

  /** Returns whether `#settled` must be awaited before the next block is appended. */
  #isBufferFull(): boolean {
    const usedBytes = this.#runStart + this.#runBytes;
    return usedBytes === this.#buffer.length || this.#inFlight.length >= maxWritesInFlight;
  }

  /** Buffers a block, so that contiguous blocks are written together. */
  #append(block: number, content: Uint8Array): void {
    if (this.#runBlock + this.#runBytes / checkpointBlockBytes !== block) this.#flush();
    if (this.#runBytes === 0) this.#runBlock = block;
    this.#buffer.set(content, this.#runStart + this.#runBytes);
    this.#runBytes += checkpointBlockBytes;
  }

  /** Starts writing the current run. */
  #flush(): void {
    if (this.#runBytes === 0) return;
    const run = this.#buffer.subarray(this.#runStart, this.#runStart + this.#runBytes);
    this.#runStart += run.length;
    this.#runBytes = 0;
    const written = this.#file.write(run, this.#runBlock * checkpointBlockBytes).catch((error) => {
      this.#failure ??= { error };
    });
    this.#inFlight.push(written);
  }

  /**
   * Writes everything that is buffered, and waits for it.
   * @throws the first error from any write
   */
  async #settled(): Promise<void> {
    this.#flush();
    await Promise.all(this.#inFlight.splice(0));
    this.#runStart = 0;
    if (this.#failure === undefined) return;
    // A disk write failed. That takes precedence over any failure to read the changed pages, so
    // clear the flag to make the caller treat this as a disk error.
    this.sourceFailed = false;
    throw this.#failure.error;
  }
}
