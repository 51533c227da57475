import { headOf, headOfDatabase, snapshotBytes } from '../../protocol/snapshot-content.ts';
import type { SnapshotData } from '../../raft/types.ts';
import type { CheckpointedDatabase, HeldCheckpoint } from '../../vfs/checkpoint/checkpoint-port.ts';
import { checkpointBlockBytes, tablePages } from './format.ts';
import type { StoredDatabase } from './generation.ts';
import type { GenerationReader } from './generation-reader.ts';
import { locationArray, minSharedLength } from './location-array.ts';

/** The number of pages per read (1 MiB). */
export const slicePages = 256;

export interface CheckpointDataDependencies {
  readonly path: string;
  readonly reader: GenerationReader;
  /**
   * Prevents the blocks that hold this checkpoint's pages from being reused, so that the state
   * machine can read them on demand. Returns a function that allows reuse again.
   */
  readonly hold: () => () => void;
  /** Called when a page cannot be read. */
  readonly failed: (error: unknown) => Promise<void>;
}

/** Presents a checkpoint as snapshot data. */
export class CheckpointData implements SnapshotData {
  readonly sizeBytes: number;
  readonly #deps: CheckpointDataDependencies;
  readonly #databases: readonly StoredDatabase[];

  constructor(deps: CheckpointDataDependencies) {
    this.#deps = deps;
    this.#databases = [...deps.reader.databases];
    this.sizeBytes = snapshotBytes(this.#databases);
  }

  chunks(): AsyncGenerator<Uint8Array> {
    return this.#chunksIn((bytes) => Buffer.allocUnsafe(bytes));
  }

  transientChunks(): AsyncGenerator<Uint8Array> {
    const buffer = Buffer.allocUnsafe(slicePages * checkpointBlockBytes);
    return this.#chunksIn((bytes) => buffer.subarray(0, bytes));
  }

  async *#chunksIn(bufferOf: (bytes: number) => Buffer): AsyncGenerator<Uint8Array> {
    const { failed, reader } = this.#deps;
    yield headOf(this.#databases.length);
    for (const database of this.#databases) {
      const { pageCount } = database;
      yield headOfDatabase(database);
      for (let first = 1; first <= pageCount; first += slicePages) {
        const count = Math.min(slicePages, pageCount - first + 1);
        const slice = bufferOf(count * checkpointBlockBytes);
        try {
          await reader.readPages(database, first, slice);
        } catch (error) {
          await failed(error);
          throw error;
        }
        yield slice;
      }
    }
  }

  /**
   * Returns the locations of this checkpoint's pages, and prevents their blocks from being reused
   * until the returned object is released. That is independent of this object's own `release`.
   */
  hold(): HeldCheckpoint {
    const { hold, path } = this.#deps;
    return { path, databases: this.#databases.map(withLocations), release: hold() };
  }

  release(): void {
    this.#deps.reader.release();
  }
}

/** Collects a database's page locations in one array, for other threads. */
function withLocations({
  name,
  pageCount,
  locations: known,
  tables,
}: StoredDatabase): CheckpointedDatabase {
  const length = 2 * pageCount;
  if (known !== undefined && length >= minSharedLength)
    return { name, pageCount, locations: known.subarray(0, length) };
  // Most small databases need no copy, which would take seconds for a million of them.
  const first = tables[0]?.entries;
  if (first?.length === length) return { name, pageCount, locations: first };
  const locations = locationArray(length);
  for (const [i, { entries }] of tables.entries()) {
    const at = 2 * i * tablePages;
    locations.set(entries.subarray(0, locations.length - at), at);
  }
  return { name, pageCount, locations };
}
